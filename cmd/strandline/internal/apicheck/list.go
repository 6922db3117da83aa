package main

import (
	"go/types"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// list returns one line for each importable package and each exported name of a module, in sorted order.
func list(module *apidiff.Module) []string {
	var lines []string
	for _, pkg := range module.Packages {
		if pkg.Name() == "main" {
			continue
		}
		path := strings.TrimPrefix(pkg.Path(), module.Path+"/")
		lines = append(lines, path+" package")
		for _, name := range pkg.Scope().Names() {
			object := pkg.Scope().Lookup(name)
			if !object.Exported() {
				continue
			}
			lines = append(lines, path+" "+name+" "+kindOf(object))
			if _, ok := object.(*types.TypeName); ok {
				for _, member := range members(object.Type()) {
					lines = append(lines, path+" "+name+"."+member)
				}
			}
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

func kindOf(object types.Object) string {
	switch object.(type) {
	case *types.Const:
		return "const"
	case *types.Func:
		return "func"
	case *types.TypeName:
		return "type"
	}
	return "var"
}

// members returns the exported methods and fields of a type, including promoted ones.
func members(t types.Type) []string {
	receiver := t
	if !types.IsInterface(t) {
		receiver = types.NewPointer(t)
	}
	var names []string
	for method := range types.NewMethodSet(receiver).Methods() {
		if method.Obj().Exported() {
			names = append(names, method.Obj().Name()+" method")
		}
	}
	return appendFields(names, t, map[*types.Struct]bool{})
}

func appendFields(names []string, t types.Type, visited map[*types.Struct]bool) []string {
	if pointer, ok := t.Underlying().(*types.Pointer); ok {
		t = pointer.Elem()
	}
	fields, ok := t.Underlying().(*types.Struct)
	if !ok || visited[fields] {
		return names
	}
	visited[fields] = true
	for field := range fields.Fields() {
		if field.Exported() {
			names = append(names, field.Name()+" field")
		}
		if field.Embedded() {
			names = appendFields(names, field.Type(), visited)
		}
	}
	return names
}
