package main

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// packageQuery describes the packages that a run of go test requires.
type packageQuery struct {
	tier string
	// run is the flag -run of go test. If it is empty, all tests match.
	run string
	// dirs are relative to the root. If there are none, all directories are searched.
	dirs []string
}

// findPackages returns the directories that have a matching test in the tier. It is an error if there are none, or if
// one of q.dirs has no test in the tier, because go test would report success without running the intended tests.
func findPackages(root fs.FS, q packageQuery) ([]string, error) {
	if err := checkTier(q.tier); err != nil {
		return nil, err
	}
	topLevel, _, _ := strings.Cut(q.run, "/") // The rest selects subtests.
	run, err := regexp.Compile(topLevel)
	if err != nil {
		return nil, fmt.Errorf("invalid pattern of tests: %w", err)
	}

	dirs := q.dirs
	if len(dirs) == 0 {
		dirs, err = sourceDirectories(root)
		if err != nil {
			return nil, err
		}
	}

	var packages []string
	for _, dir := range dirs {
		dir = path.Clean(dir)
		names, err := testsInTier(root, dir, q.tier)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", dir, err)
		}
		if len(names) == 0 && len(q.dirs) > 0 {
			return nil, fmt.Errorf("%s has no test in the tier %s; check its name, or select another tier, such as TIER=long", dir, q.tier)
		}
		if slices.ContainsFunc(names, run.MatchString) {
			packages = append(packages, dir)
		}
	}
	if len(packages) == 0 {
		return nil, fmt.Errorf("no test in the tier %s matches %q; check the pattern, or select another tier, such as TIER=long", q.tier, q.run)
	}
	return packages, nil
}

// testsInTier returns the names of the tests in a directory that are in a tier.
func testsInTier(root fs.FS, dir, tier string) ([]string, error) {
	sources, err := fs.Sub(root, dir)
	if err != nil {
		return nil, err
	}
	s, err := selectTests(sources, tier)
	return s.selected, err
}

// sourceDirectories returns all directories that can have one of the module's packages.
func sourceDirectories(root fs.FS) ([]string, error) {
	var dirs []string
	err := fs.WalkDir(root, ".", func(dir string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		hidden := dir != "." && strings.HasPrefix(entry.Name(), ".")
		if hidden || entry.Name() == "testdata" || entry.Name() == "node_modules" {
			return fs.SkipDir
		}

		dirs = append(dirs, dir)
		return nil
	})
	return dirs, err
}
