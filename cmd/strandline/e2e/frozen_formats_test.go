package e2e

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/header"
	"github.com/strandline-db/strandline/shard/model"
)

// versionedFormat locates the constants for the versions of a stored format. Its reader accepts 1 up to the highest of them.
type versionedFormat struct{ name, file, constants string }

func versionedFormats() []versionedFormat {
	return []versionedFormat{
		{"WAL", "wal/frame.go", "Version$"},
		{"manifest", "shard/manifest.go", "Version$"},
		{"downsampling", "shard/downsample.go", "^downsampleVersion"},
		{"hash", "shard/model/key.go", "HashVersion$"},
		{"block", "shard/block/section.go", "Version$"},
		{"tiered index", "shard/block/section.go", "Version$"},
		{"rollup file", "shard/block/rollups.go", "Rollups$"},
		{"backup", "engine/backupfile.go", "Version$"},
		{"bucket object", "engine/internal/bucket/frame.go", "Version$"},
		{"STRANDLINE.OWNER", "engine/internal/datadir/owner.go", "Version$"},
		{"BACKUP-TIMES", "engine/internal/replicator/times.go", "Version$"},
		{"SCRUB", "engine/scrubposition.go", "Version$"},
		{"CLUSTER", "cluster/member_identity.go", "Version$"},
		{"metric-usage.json", "cmd/strandline/internal/waste/usage.go", "Version$"},
		{"forwarding cursor", "cmd/strandline/internal/forward/record.go", "Version$"},
		{"standby state", "cmd/strandline/internal/standby/state.go", "Version$"},
		{"push group", "server/pushgroups/record.go", "Version$"},
	}
}

// unreleasedFormats returns the versions that no release writes yet. Remove each when its release is frozen.
func unreleasedFormats() []string { return []string{"push group 1"} }

// frozenRecords returns the key prefixes of the records that must be frozen, although their values have no version.
func frozenRecords() []string {
	return []string{"alerts/sub/", "alerts/sub-owned/", "alerts/state/", "webhook/out/", "dashboards/", "dashboard-versions/", "stored/groups/",
		"stored/slos/", "drops/", "retention-policy/", "backfill-deletions/1", "rules/repair/1/", "rules/told/", "creation/level", "objects/state"}
}

// TestFrozenFormats fails if this version reads a version of a format that is in no frozen set, or if a release has no set.
//
//tier:long
func TestFrozenFormats(t *testing.T) {
	t.Parallel()
	found := frozenFormats{}
	for _, release := range publishedReleases(t) {
		readFrozenSet(t, release.version).eachFile(t, "", func(name string, content []byte, _ int) {
			for _, format := range formatsOfFile(t, name, content) {
				found.add(format, release.version)
			}
		})
	}

	var accepted []string
	for level := range engine.LevelNewest + 1 {
		accepted = append(accepted, fmt.Sprint("FORMAT ", level+1))
	}
	for _, format := range versionedFormats() {
		for version := range format.newest(t) {
			accepted = append(accepted, fmt.Sprint(format.name, " ", version+1))
		}
	}

	for _, format := range slices.Concat(accepted, frozenRecords()) {
		t.Log(format, found[format])
		if slices.Contains(unreleasedFormats(), format) {
			assert.Empty(t, found[format], "%s is frozen; remove it from unreleasedFormats", format)
		} else {
			assert.NotEmpty(t, found[format], "%s is in no frozen set; extend TestFreeze, or add it to unreleasedFormats until its release", format)
		}
	}
}

// frozenFormats maps a format and its version to the releases whose sets have it.
type frozenFormats map[string][]string

func (f frozenFormats) add(format, release string) {
	if !slices.Contains(f[format], release) {
		f[format] = append(f[format], release)
	}
}

// newest reads the source code, because the constants are not exported.
func (f versionedFormat) newest(t *testing.T) (newest int) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), filepath.Join("../../..", f.file), nil, parser.SkipObjectResolution)
	require.NoError(t, err)

	constants := regexp.MustCompile(f.constants)
	for node := range ast.Preorder(file) {
		spec, ok := node.(*ast.ValueSpec)
		if !ok || len(spec.Values) != len(spec.Names) {
			continue
		}
		for i, name := range spec.Names {
			if literal, ok := spec.Values[i].(*ast.BasicLit); ok && constants.MatchString(name.Name) {
				version, err := strconv.Atoi(literal.Value)
				require.NoError(t, err, name.Name)
				newest = max(newest, version)
			}
		}
	}
	require.NotZero(t, newest, "%s has no constant that matches %s; update versionedFormats", f.file, f.constants)
	return newest
}

// formatsOfFile returns the formats in a file, each with its version. The FORMAT.md files specify the offsets.
func formatsOfFile(t *testing.T, name string, content []byte) []string {
	t.Helper()
	versionAt := func(format string, offset int) []string {
		return []string{fmt.Sprint(format, " ", binary.LittleEndian.Uint32(content[offset:]))}
	}
	hasMagic := func(magic string) bool { return bytes.HasPrefix(content, []byte(magic)) }

	switch base := path.Base(name); {
	case base == "meta.db":
		return formatsOfRecords(t, content)
	case base == "BACKUP": // It has the magic number of a block.
		return versionAt("backup", 4)
	case base == "MANIFEST":
		return append(versionAt("manifest", 4), downsamplingFormats(t, content)...)
	case strings.HasSuffix(base, ".rollup.tbl"):
		return versionAt("rollup file", len(content)-32)
	case hasMagic("SLWL"):
		return versionAt("WAL", 4)
	case hasMagic("SLOB"):
		return versionAt("bucket object", 4)
	case hasMagic("SLBK"):
		return versionAt("block", len(content)-12)
	case hasMagic("SLIX"):
		return versionAt("tiered index", len(content)-12)
	case hasMagic("{") && base != "ledger.json":
		var file struct{ Version, HashVersion int }
		require.NoError(t, json.Unmarshal(content, &file), name)
		return []string{fmt.Sprint(base, " ", file.Version), fmt.Sprint("hash ", file.HashVersion)}
	}
	return nil
}

// downsamplingFormats returns the versions of the downsampling operations that a manifest has recorded.
func downsamplingFormats(t *testing.T, manifest []byte) (formats []string) {
	t.Helper()
	var m shard.Manifest
	require.NoError(t, json.Unmarshal(manifest[header.Size:], &m))
	for _, entry := range m.Dedups {
		switch d := entry.Downsample; {
		case d == nil || len(d.Rules) == 0:
		case d.Verified:
			formats = append(formats, "downsampling 3")
		case d.KeepLate:
			formats = append(formats, "downsampling 2")
		default:
			formats = append(formats, "downsampling 1")
		}
	}
	return formats
}

// formatsOfRecords returns the versions of the records in a meta.db, and those of frozenRecords that it has.
func formatsOfRecords(t *testing.T, content []byte) (formats []string) {
	t.Helper()
	name := filepath.Join(t.TempDir(), "meta.db")
	require.NoError(t, os.WriteFile(name, content, 0o600))
	db, err := bbolt.Open(name, 0o600, &bbolt.Options{ReadOnly: true})
	require.NoError(t, err)
	defer db.Close()

	versioned := map[string]*regexp.Regexp{
		"forwarding cursor": regexp.MustCompile("^objects/tails/to/.*/shard/"),
		"standby state":     regexp.MustCompile("^objects/tails/standby/state$"),
		"push group":        regexp.MustCompile("^rules/push-groups/"),
	}
	visit := func(key, value []byte) error {
		for _, prefix := range frozenRecords() {
			if bytes.HasPrefix(key, []byte(prefix)) {
				formats = append(formats, prefix)
			}
		}
		for format, keys := range versioned {
			if keys.Match(key) {
				formats = append(formats, fmt.Sprint(format, " ", recordVersion(t, value)))
			}
		}
		return nil
	}
	require.NoError(t, db.View(func(tx *bbolt.Tx) error { return tx.Bucket([]byte("records")).ForEach(visit) }))
	return formats
}

// recordVersion returns the field version of a record's value.
func recordVersion(t *testing.T, stored []byte) int {
	t.Helper()
	var record model.Record
	require.NoError(t, json.NewDecoder(bytes.NewReader(stored[4:])).Decode(&record)) // A checksum precedes it.

	var value struct{ Version int }
	require.NoError(t, json.Unmarshal(record.Value, &value), record.Key)
	return value.Version
}
