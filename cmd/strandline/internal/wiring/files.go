package wiring

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/server/rules"
)

// The directories of Options.Files.
const (
	rulesDir      = "rules"
	dashboardsDir = "dashboards"
)

// ErrNoFiles is the error of LoadRules if Options.Files has neither directory.
var ErrNoFiles = errors.New("the Files option has neither a rules nor a dashboards directory at its root; use fs.Sub to select their parent directory")

// hasDir reports whether files, which may be nil, has a directory. Other errors are left to the caller that reads it.
func hasDir(files fs.FS, name string) bool {
	if files == nil {
		return false
	}
	_, err := fs.Stat(files, name)
	return !errors.Is(err, fs.ErrNotExist)
}

// LoadRules returns the rule groups of Options.Files, or the errors of all its rule files.
func LoadRules(files fs.FS, p parser.Parser, defaults rules.Defaults) (groups []rules.GroupSpec, _ error) {
	if !hasDir(files, rulesDir) {
		if files != nil && !hasDir(files, dashboardsDir) {
			return nil, ErrNoFiles
		}
		return nil, nil
	}
	var invalid []error
	err := fs.WalkDir(files, rulesDir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !slices.Contains([]string{".yml", ".yaml", ".rules"}, path.Ext(name)) {
			return err
		}
		text, err := fs.ReadFile(files, name)
		if err != nil {
			return err
		}
		// The prefix keeps the groups distinct from those of a file in rule-files that has the same path.
		parsed, err := rules.Parse("embedded:"+name, text, p, defaults)
		groups = append(groups, parsed...)
		invalid = append(invalid, err)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("reading the rules of the Files option: %w", err)
	}
	return groups, errors.Join(invalid...)
}

// DashboardsOf returns the dashboards directory of Options.Files, or nil if there is none.
func DashboardsOf(files fs.FS) (fs.FS, error) {
	if !hasDir(files, dashboardsDir) {
		return nil, nil
	}
	return fs.Sub(files, dashboardsDir)
}
