package recordtable

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDeclarationsStateAllPolicies(t *testing.T) {
	declared := map[string]bool{}
	for _, d := range catalog {
		require.True(t, d.statesAllPolicies(), d.prefix)
		require.False(t, declared[d.prefix], "%q is declared twice", d.prefix)
		declared[d.prefix] = true
	}
}

func TestTableRequiresDeclaration(t *testing.T) {
	for _, prefix := range []string{"", "silences/", "rules/", "rules/new/", "drops/new/"} {
		require.Panics(t, func() { JSON[int](prefix) }, prefix)
	}
}

// releasedPolicies returns how version 0.6.0 treats a key. Its directory backups of a standalone store also have the
// records with the prefix "cluster/".
func releasedPolicies(key string) (isBackedUp, isRestored bool, standby standbyPolicy) {
	isBackedUp = !strings.HasPrefix(key, "objects/") && !strings.HasPrefix(key, "cluster/")
	isRestored = !strings.HasPrefix(key, "objects/") && !strings.HasPrefix(key, "retention/")
	if strings.HasPrefix(key, "cluster/split") { // No backup has the plan of a split.
		isRestored = false
	}
	first, _, _ := strings.Cut(key, "/")
	switch strings.TrimPrefix(first, "team-") {
	case "stored", "stored-versions", "dashboards", "dashboard-versions", "dashboard-shares", "drops":
		return isBackedUp, isRestored, mirroredAsDocument
	case "alerts", "rules", "webhook", "drop-changes", "backfill-deletions", "creation":
		if strings.HasPrefix(key, "alerts/sub") {
			return isBackedUp, isRestored, mirroredAsDocument
		}
		return isBackedUp, isRestored, mirroredAsState
	}
	return isBackedUp, isRestored, notMirrored
}

// TestPoliciesEqualThoseOfTheRelease also applies to new tables. A released node in the same cluster can make the backup or
// mirror the records, and a released standby rejects a message with a record that it does not mirror itself.
func TestPoliciesEqualThoseOfTheRelease(t *testing.T) {
	for _, d := range catalog {
		first, _, _ := strings.Cut(d.prefix, "/")
		keys := []string{d.prefix, d.prefix + "x/y", first, first + "/new", first + "-new/x", "embedder/" + d.prefix}
		if !strings.HasPrefix(first, "team-") {
			keys = append(keys, "team-"+d.prefix+"x", "team-"+first)
		}
		for _, key := range keys {
			isBackedUp, isRestored, standby := releasedPolicies(key)
			require.Equal(t, isBackedUp, IsBackedUp(key), "backup of %q", key)
			require.Equal(t, isRestored, IsRestored(key), "restore of %q", key)
			require.Equal(t, standby != notMirrored, IsMirrored(key), "mirroring of %q", key)
			require.Equal(t, standby == mirroredAsDocument, IsDocument(key), "mirroring of %q", key)
		}
	}
}

// TestAllRecordsHavePolicies fails for code that writes a record without Table.Put, which requires a declaration.
func TestAllRecordsHavePolicies(t *testing.T) {
	const root = "../../.."
	allowed := map[string]int{
		"shard/model/recordtable/table.go":             1,
		"cmd/strandline/internal/standby/documents.go": 1, // copies the records of all mirrored tables
	}
	found := map[string]int{}
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && name != "." && (strings.HasPrefix(entry.Name(), ".") || entry.Name() == "node_modules") {
			return fs.SkipDir
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		source, err := os.ReadFile(filepath.Join(root, name))
		if err != nil || !strings.Contains(string(source), "model.Change") {
			return err
		}
		if n := countDirectWrites(t, source); n > 0 {
			found[name] = n
		}
		return nil
	})
	require.NoError(t, err)
	require.Equal(t, allowed, found, "write records with Table.Put; see shard/model/recordtable/README.md")
}

// countDirectWrites returns the number of model.Change literals that are neither empty nor deletions.
func countDirectWrites(t *testing.T, source []byte) (n int) {
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	require.NoError(t, err)
	ast.Inspect(file, func(node ast.Node) bool {
		literal, ok := node.(*ast.CompositeLit)
		if !ok || literal.Type == nil {
			return true
		}
		name := types.ExprString(literal.Type)
		if name == "model.Change" && isWrite(literal) {
			n++
		}
		if strings.HasSuffix(name, "]model.Change") {
			for _, element := range literal.Elts {
				if change, ok := element.(*ast.CompositeLit); ok && change.Type == nil && isWrite(change) {
					n++
				}
			}
		}
		return true
	})
	return n
}

func isWrite(change *ast.CompositeLit) bool {
	for _, element := range change.Elts {
		field, ok := element.(*ast.KeyValueExpr)
		if ok && types.ExprString(field.Key) == "Delete" && types.ExprString(field.Value) == "true" {
			return false
		}
	}
	return len(change.Elts) > 0
}
