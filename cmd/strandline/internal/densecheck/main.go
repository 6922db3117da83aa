package main

import (
	"errors"
	"fmt"
	"go/ast"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: densecheck COMMIT")
		os.Exit(2)
	}
	reports, err := check(".", os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, "densecheck:", err)
		os.Exit(2)
	}
	for _, report := range reports {
		fmt.Println(report)
	}
	if len(reports) > 0 {
		os.Exit(1)
	}
}

// check returns one line for each dense statement in the declarations that were added or modified since a commit.
func check(dir, commit string) (reports []string, _ error) {
	files, err := changedFiles(dir, commit)
	if err != nil {
		return nil, err
	}
	old, err := oldDeclarations(dir, commit, files)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if errors.Is(err, os.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		file, err := parse(name, text)
		if err != nil {
			return nil, err
		}
		if !ast.IsGenerated(file.syntax) {
			reports = append(reports, checkFile(file, old)...)
		}
	}
	return reports, nil
}

// checkFile skips the declarations that have one of the old fingerprints.
func checkFile(file *source, old map[string]bool) (reports []string) {
	for _, declaration := range file.syntax.Decls {
		findings := findDense(declaration)
		if len(findings) == 0 || slices.ContainsFunc(file.fingerprints(declaration), func(f string) bool { return old[f] }) {
			continue
		}
		where := ""
		if function, ok := declaration.(*ast.FuncDecl); ok {
			where = " in " + function.Name.Name + ":"
		}
		for _, f := range findings {
			reports = append(reports, fmt.Sprintf("%s:%d:%s %s", file.positions.Name(), file.positions.Line(f.position), where, f.problem))
		}
	}
	return reports
}
