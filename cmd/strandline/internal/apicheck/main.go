package main

import (
	"fmt"
	"go/types"
	"os"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: apicheck OLD_DIR NEW_DIR")
		os.Exit(2)
	}
	changes, err := incompatibleChanges(os.Args[1], os.Args[2])
	if err != nil {
		fmt.Fprintln(os.Stderr, "apicheck:", err)
		os.Exit(1)
	}
	for _, c := range changes {
		fmt.Println(c)
	}
}

func incompatibleChanges(oldDir, newDir string) ([]string, error) {
	before, err := load(oldDir)
	if err != nil {
		return nil, err
	}
	after, err := load(newDir)
	if err != nil {
		return nil, err
	}
	followAliases(before, after)
	var changes []string
	for _, c := range apidiff.ModuleChanges(before, after).Changes {
		if !c.Compatible {
			changes = append(changes, c.Message)
		}
	}
	return changes, nil
}

// followAliases renames the types behind aliases, so that each type has the same package and name
// in both modules. apidiff identifies types by these, and compares fields and methods only for the
// types of the package that it is checking.
func followAliases(before, after *apidiff.Module) {
	released := map[string]bool{} // the qualified names that identify a type in before
	for _, name := range exportedTypes(before) {
		released[qualified(name)] = !name.IsAlias()
		if target := aliasTarget(name); target != nil && isInternal(target.Pkg().Path()) {
			rename(target, name)
			released[qualified(name)] = true
		}
	}
	for _, name := range exportedTypes(after) {
		// A target that has a released name keeps it: merging two types can break a type switch.
		if target := aliasTarget(name); target != nil && released[qualified(name)] && !released[qualified(target)] {
			rename(target, name)
		}
	}
}

func exportedTypes(m *apidiff.Module) (names []*types.TypeName) {
	for _, pkg := range m.Packages {
		for _, n := range pkg.Scope().Names() {
			if name, ok := pkg.Scope().Lookup(n).(*types.TypeName); ok && name.Exported() {
				names = append(names, name)
			}
		}
	}
	return names
}

// aliasTarget returns the declaration of the named type that name is an alias for, or nil.
func aliasTarget(name *types.TypeName) *types.TypeName {
	named, ok := types.Unalias(name.Type()).(*types.Named)
	if !ok || !name.IsAlias() || named.Obj().Pkg() == nil || named.TypeArgs().Len() > 0 {
		return nil
	}
	return named.Obj()
}

// rename changes the declaration in place, which affects every use of the type.
func rename(target, to *types.TypeName) {
	*target = *types.NewTypeName(to.Pos(), to.Pkg(), to.Name(), target.Type())
}

func qualified(name *types.TypeName) string { return name.Pkg().Path() + "." + name.Name() }

func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }
