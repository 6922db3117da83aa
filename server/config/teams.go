package config

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// teams reads the setting teams.
func (c *Config) teams(n *yaml.Node) (errs []error) {
	if n.Kind != yaml.SequenceNode {
		return []error{fmt.Errorf("line %d: teams: %w: expected a list", n.Line, ErrBadValue)}
	}
	for _, item := range n.Content {
		var t auth.Team
		errs = append(errs, mapping(item, "teams: ", map[string]func(*yaml.Node) []error{
			"name":       teamValue("name", func(v *yaml.Node) error { return v.Decode(&t.Name) }),
			"scope":      ownScope(&t),
			"also-reads": teamScope("also-reads", &t.AlsoReads),
			"limits":     teamLimits(&t.Limits),
		})...)
		c.Teams = append(c.Teams, t)
	}
	return errs
}

// teamValue returns the reader of one key of a team, which adds the line and the key to the error of read.
func teamValue(key string, read func(*yaml.Node) error) func(*yaml.Node) []error {
	return func(v *yaml.Node) []error {
		if err := read(v); err != nil {
			return []error{fmt.Errorf("line %d: teams: %s: %w: %w", v.Line, key, ErrBadValue, err)}
		}
		return nil
	}
}

// ownScope returns the reader of a team's scope, which is a list of selectors or the word everything.
func ownScope(t *auth.Team) func(*yaml.Node) []error {
	return func(v *yaml.Node) []error {
		if v.Kind == yaml.ScalarNode && v.Value == "everything" {
			t.Everything = true
			return nil
		}
		return teamScope("scope", &t.Scope)(v)
	}
}

// teamWarnings describes the teams that have access to all series because their scope is missing.
func (c *Config) teamWarnings() (warnings []string) {
	o := c.AuthOptions()
	if o == nil || len(c.Teams) == 0 {
		return nil
	}
	a, err := auth.New(o)
	if err != nil { // Load has rejected such options.
		return nil
	}
	for _, team := range a.UnscopedTeams() {
		warnings = append(warnings, fmt.Sprintf("team %q has no scope, so it has access to all series; add its scope, or confirm this with `scope: everything`", team))
	}
	return warnings
}

func teamScope(key string, into **scope.Scope) func(*yaml.Node) []error {
	return teamValue(key, func(v *yaml.Node) (err error) {
		*into, err = parseScope(v)
		return err
	})
}

// teamLimits reads a mapping with the keys that a credential has for its limits.
func teamLimits(into *quota.Limits) func(*yaml.Node) []error {
	return func(v *yaml.Node) []error {
		one := &yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{v}}
		return list(one, "teams: limits", func(m map[string]string) { *into = limitsOf(m) }, limitsFault, limitKeys()...)
	}
}

func (c *Config) sharedTeams() SharedValue {
	items := map[string]string{}
	for _, t := range c.Teams {
		items[auth.TeamSetting(t.Name)] = strings.Join([]string{t.Scope.String(), t.AlsoReads.String(), limitsContents(t.Limits)}, " ")
	}
	return sharedItems(items, "team")
}
