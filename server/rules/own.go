package rules

import (
	_ "embed"

	"github.com/prometheus/prometheus/promql/parser"
)

// OwnFile is a rule file of alerts about Strandline itself.
//
//go:embed own/alerts.yaml
var OwnFile []byte

// localGroup is the group of OwnFile that must work without a quorum and without storage.
const localGroup = "strandline-availability"

// Own returns the alerts of OwnFile.
func Own(p parser.Parser, d Defaults) ([]GroupSpec, error) {
	groups, err := Parse("self-alerts", OwnFile, p, d)
	for i := range groups {
		groups[i].local = groups[i].Name == localGroup
	}
	return groups, err
}
