package engine

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func packageDoc(t *testing.T) *doc.Package {
	names, err := filepath.Glob("*.go")
	require.NoError(t, err)
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range names {
		file, err := parser.ParseFile(positions, name, nil, parser.ParseComments)
		require.NoError(t, err)
		files = append(files, file)
	}
	p, err := doc.NewFromFiles(positions, files, "engine")
	require.NoError(t, err)
	return p
}

func TestFunctionsForEmbeddersHaveExamples(t *testing.T) {
	p := packageDoc(t)
	examples := map[string]int{}
	functions := p.Funcs
	for _, x := range p.Types {
		functions = append(append(functions, x.Funcs...), x.Methods...)
	}
	for _, f := range functions {
		examples[strings.TrimLeft(f.Recv+"."+f.Name, "*.")] = len(f.Examples)
	}
	_, section, _ := strings.Cut(p.Doc, "# Embedding")
	section, _, _ = strings.Cut(section, "\n# ")
	links := regexp.MustCompile(`\[([\w.]+)\]`).FindAllStringSubmatch(strings.Replace(section, "[Options]", "", 1), -1)
	require.NotEmpty(t, links)
	for _, link := range links {
		require.Positive(t, examples[link[1]], "examples of %s", link[1])
	}
}

// TestAliasesDocumentTheirFields covers the aliases of internal types, whose fields go doc does not show.
func TestAliasesDocumentTheirFields(t *testing.T) {
	aliases := map[string]any{"HeldGarbage": HeldGarbage{}, "LimitUse": LimitUse{}, "MetaImage": MetaImage{}, "RetentionEffect": RetentionEffect{},
		"RetentionReport": RetentionReport{}, "RetentionSettings": RetentionSettings{}, "SelectorLimit": SelectorLimit{}, "SeriesCount": SeriesCount{},
		"SeriesLimits": SeriesLimits{}, "ValueLimit": ValueLimit{}, "Withheld": Withheld{}, "RetentionReduction": RetentionReduction{}}
	for _, x := range packageDoc(t).Types {
		target, ok := x.Decl.Specs[0].(*ast.TypeSpec).Type.(*ast.SelectorExpr)
		if !ok {
			continue
		}
		if internal, _ := filepath.Glob("internal/" + target.X.(*ast.Ident).Name); len(internal) == 0 {
			continue
		}
		require.Contains(t, aliases, x.Name, "add the alias to this test")
		for field := range reflect.TypeOf(aliases[x.Name]).Fields() {
			if field.IsExported() {
				require.Contains(t, x.Doc, field.Name+" (", "the documentation of %s must describe the field and its type", x.Name)
			}
		}
	}
}
