package main

import (
	"fmt"
	"go/ast"
	"go/build/constraint"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"slices"
	"strings"
)

const (
	directive   = "//tier:"
	defaultTier = "basic"
	knownTiers  = "basic long race faults browser peers released aged cores headroom simulation rehearsal kubernetes arm64 soak"
	// notBasic is the build constraint of a file that `make test` does not compile.
	notBasic = "!basic"
)

func checkTier(tier string) error {
	if !slices.Contains(strings.Fields(knownTiers), tier) {
		return fmt.Errorf("unknown tier %q; the tiers are: %s", tier, knownTiers)
	}
	return nil
}

// selection divides the tests, fuzz targets and examples of a package by a tier. The names are sorted.
type selection struct {
	selected, skipped []string
}

// selectTests returns which tests of a package are in a tier.
func selectTests(dir fs.FS, tier string) (selection, error) {
	if err := checkTier(tier); err != nil {
		return selection{}, err
	}
	tests, err := readPackage(dir)
	if err != nil {
		return selection{}, err
	}

	var s selection
	for _, name := range slices.Sorted(maps.Keys(tests)) {
		if slices.Contains(tests[name].tiers, tier) {
			s.selected = append(s.selected, name)
		} else {
			s.skipped = append(s.skipped, name)
		}
	}
	return s, nil
}

// test describes a test function.
type test struct {
	tiers []string
	// omittedFromBasic means that its file has the build constraint notBasic.
	omittedFromBasic bool
}

// readPackage returns the tests of a package by name. Those without a directive have the default tiers of the package.
func readPackage(dir fs.FS) (map[string]*test, error) {
	files, err := fs.Glob(dir, "*_test.go")
	if err != nil {
		return nil, err
	}
	tests := map[string]*test{}
	for _, file := range files {
		source, err := fs.ReadFile(dir, file)
		if err != nil {
			return nil, err
		}
		if err := readFile(file, source, tests); err != nil {
			return nil, err
		}
	}

	defaults := []string{defaultTier}
	if main := tests["TestMain"]; main != nil && main.tiers != nil {
		defaults = main.tiers
	}
	delete(tests, "TestMain")

	for name, t := range tests {
		if t.tiers == nil {
			t.tiers = defaults
		}
		if t.omittedFromBasic && slices.Contains(t.tiers, defaultTier) {
			return nil, fmt.Errorf("%s is in the tier %s, which cannot run it because its file has the constraint %s; select another tier",
				name, defaultTier, notBasic)
		}
	}
	return tests, nil
}

// readFile adds the test functions of one file to tests.
func readFile(name string, source []byte, tests map[string]*test) error {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return err
	}

	omittedFromBasic := hasConstraint(file, notBasic)
	documented := map[*ast.CommentGroup]*test{}
	for _, decl := range file.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if !ok || !isTest(fn) {
			continue
		}
		if tests[fn.Name.Name] == nil { // Files for different platforms can have the same test.
			tests[fn.Name.Name] = &test{omittedFromBasic: omittedFromBasic}
		}
		documented[fn.Doc] = tests[fn.Name.Name]
	}

	for _, group := range file.Comments {
		for _, comment := range group.List {
			list, ok := strings.CutPrefix(comment.Text, directive)
			if !ok {
				continue
			}
			position := positions.Position(comment.Pos())
			t, ok := documented[group]
			if !ok {
				return fmt.Errorf("%s: %s must be in the doc comment of a test", position, comment.Text)
			}
			for tier := range strings.SplitSeq(list, ",") {
				if err := checkTier(tier); err != nil {
					return fmt.Errorf("%s: %w", position, err)
				}
				t.tiers = append(t.tiers, tier)
			}
		}
	}
	return nil
}

// hasConstraint reports whether the build constraint of a file contains a term.
func hasConstraint(file *ast.File, term string) bool {
	for _, group := range file.Comments {
		for _, comment := range group.List {
			if constraint.IsGoBuild(comment.Text) {
				return strings.Contains(comment.Text, term)
			}
		}
	}
	return false
}

func isTest(fn *ast.FuncDecl) bool {
	name := fn.Name.Name
	return fn.Recv == nil && (strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") || strings.HasPrefix(name, "Example"))
}
