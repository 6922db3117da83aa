package main

import (
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"path"
	"strings"
)

// source is a parsed Go file.
type source struct {
	text      []byte
	syntax    *ast.File
	positions *token.File
	imports   map[string]bool // the names of the imported packages
}

func parse(name string, text []byte) (*source, error) {
	files := token.NewFileSet()
	syntax, err := parser.ParseFile(files, name, text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	s := &source{text: text, syntax: syntax, positions: files.File(syntax.Pos()), imports: map[string]bool{}}
	for _, spec := range syntax.Imports {
		if spec.Name != nil {
			s.imports[spec.Name.Name] = true
		} else {
			s.imports[path.Base(strings.Trim(spec.Path.Value, `"`))] = true
		}
	}
	return s, nil
}

// fingerprints returns the tokens of a declaration with and without package qualifiers. Both forms are needed, because
// a variable that has the name of an imported package looks like a qualifier. They ignore comments, line breaks and the
// case of names.
func (s *source) fingerprints(declaration ast.Decl) []string {
	text := s.text[s.positions.Offset(declaration.Pos()):s.positions.Offset(declaration.End())]
	var tokens scanner.Scanner
	tokens.Init(token.NewFileSet().AddFile("", -1, len(text)), text, nil, 0)
	var qualified, unqualified []string
	afterPackage := false
	for _, kind, literal := tokens.Scan(); kind != token.EOF; _, kind, literal = tokens.Scan() {
		word := kind.String() + literal
		if kind == token.IDENT {
			word = strings.ToLower(literal)
		}
		if kind != token.SEMICOLON && kind != token.COMMA {
			qualified = append(qualified, word)
			unqualified = append(unqualified, word)
		}
		if kind == token.PERIOD && afterPackage {
			unqualified = unqualified[:len(unqualified)-2]
		}
		afterPackage = kind == token.IDENT && s.imports[literal]
	}
	return []string{strings.Join(qualified, " "), strings.Join(unqualified, " ")}
}
