package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/exp/apidiff"
)

// listedPackage is a package in the output of go list.
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	DepOnly         bool
	Module          struct{ Path string }
}

// load type-checks the declarations of the module in dir and returns its packages that are not internal.
func load(dir string) (*apidiff.Module, error) {
	cmd := exec.Command("go", "list", "-deps", "-buildvcs=false", "-json=ImportPath,Dir,GoFiles,ImportMap,DepOnly,Module", "./...")
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), "CGO_ENABLED=0"), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("list the packages in %s: %w", dir, err)
	}
	module, fset := &apidiff.Module{}, token.NewFileSet()
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); { // dependencies come first
		var p listedPackage
		if err := d.Decode(&p); err != nil {
			return nil, err
		}
		if p.ImportPath == "unsafe" {
			continue
		}
		if checked[p.ImportPath], err = check(fset, p, checked); err != nil {
			return nil, err
		}
		if !p.DepOnly && !isInternal(p.ImportPath) {
			module.Path, module.Packages = p.Module.Path, append(module.Packages, checked[p.ImportPath])
		}
	}
	if len(module.Packages) == 0 {
		return nil, fmt.Errorf("no packages in %s", dir)
	}
	return module, nil
}

func check(fset *token.FileSet, p listedPackage, checked map[string]*types.Package) (*types.Package, error) {
	var files []*ast.File
	for _, name := range p.GoFiles {
		f, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	config := types.Config{IgnoreFuncBodies: true, Importer: importer{p.ImportMap, checked}}
	return config.Check(p.ImportPath, fset, files, nil)
}

type importer struct {
	vendored map[string]string
	checked  map[string]*types.Package
}

func (i importer) Import(path string) (*types.Package, error) {
	return i.checked[cmp.Or(i.vendored[path], path)], nil
}
