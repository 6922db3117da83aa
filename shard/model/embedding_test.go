package model

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestNoTypeEmbedsReader checks all code of the module except tests. A type that embeds a Reader and overrides some of
// its methods returns the series that it should hide through the other methods, including any that Reader gains later.
// The same applies to a Series.
func TestNoTypeEmbedsReader(t *testing.T) {
	packages := map[string][]*ast.File{}
	err := filepath.WalkDir("../..", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := entry.Name()
		isHidden := name != ".." && strings.HasPrefix(name, ".")
		if entry.IsDir() && (isHidden || name == "node_modules" || name == "testdata") {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}

		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		packages[filepath.Dir(path)] = append(packages[filepath.Dir(path)], file)
		return err
	})
	require.NoError(t, err)
	require.Contains(t, packages, filepath.Join("../..", "query"))

	for dir, files := range packages {
		for _, problem := range unsafeEmbeddings(files) {
			t.Errorf("%s: %s; use model.Wrap, model.NewSeries or a named field", dir, problem)
		}
	}
}

func TestUnsafeEmbeddings(t *testing.T) {
	for source, want := range map[string]int{
		`type a struct{ model.Reader }`:                                          1,
		`var a = struct{ model.Reader }{}`:                                       1,
		`type a struct{ *engine.DB }; func (*a) Scan(*model.SelectRequest)`:      1,
		`type a struct{ source }; func (a) LabelNames(req *model.SelectRequest)`: 1,
		`type a struct{ r model.Reader }; func (a) Scan(*model.SelectRequest)`:   0,
		`type a struct{ *engine.DB }; func (a) Scan(dst any)`:                    0,
		`type a struct{ model.Series }; func (a) Read(*model.Columns)`:           1,
		`type a struct{ model.Series }; func (a) Iterator()`:                     0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; "+source, 0)
		require.NoError(t, err)
		require.Len(t, unsafeEmbeddings([]*ast.File{file}), want, source)
	}
}

// unsafeEmbeddings describes the structs of a package that embed Reader, that embed any type and also declare a
// method of Reader, or that embed Series and override one of its methods.
func unsafeEmbeddings(files []*ast.File) (problems []string) {
	embeds := map[string][]string{} // by the name of the struct
	var methods []*ast.FuncDecl
	for _, file := range files {
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.StructType:
				if slices.Contains(embeddedTypes(node, file), "model.Reader") {
					problems = append(problems, types.ExprString(node)+" embeds model.Reader")
				}
			case *ast.TypeSpec:
				if fields, ok := node.Type.(*ast.StructType); ok {
					embeds[node.Name.Name] = embeddedTypes(fields, file)
				}
			case *ast.FuncDecl:
				if node.Recv != nil {
					methods = append(methods, node)
				}
			}
		}
	}

	for _, method := range methods {
		receiver := strings.TrimPrefix(types.ExprString(method.Recv.List[0].Type), "*")
		_, isSeriesMethod := reflect.TypeFor[Series]().MethodByName(method.Name.Name)
		for _, embedded := range embeds[receiver] {
			if isReaderMethod(method) || isSeriesMethod && embedded == "model.Series" {
				problems = append(problems, receiver+" declares "+method.Name.Name+" and embeds "+embedded)
			}
		}
	}
	return problems
}

// embeddedTypes returns the types of the embedded fields. Those of this package are qualified, as they are elsewhere.
func embeddedTypes(s *ast.StructType, file *ast.File) (names []string) {
	for _, field := range s.Fields.List {
		if len(field.Names) > 0 {
			continue
		}
		name := types.ExprString(field.Type)
		if file.Name.Name == "model" && !strings.Contains(name, ".") {
			name = "model." + name
		}
		names = append(names, name)
	}
	return names
}

// isReaderMethod reports whether a declaration has the name of a method of Reader, and a SelectRequest as a parameter.
func isReaderMethod(f *ast.FuncDecl) bool {
	_, found := reflect.TypeFor[Reader]().MethodByName(f.Name.Name)
	return found && strings.Contains(types.ExprString(f.Type), "SelectRequest")
}
