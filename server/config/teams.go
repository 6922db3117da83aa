package config

import (
	"cmp"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// everything is the scope that confirms access to all series. It is also the key that list sets for such a credential.
const everything = "everything"

// teams reads the setting teams.
func (c *Config) teams(n *yaml.Node) (errs []error) {
	if n.Kind != yaml.SequenceNode {
		return []error{fmt.Errorf("line %d: teams: %w: expected a list", n.Line, ErrBadValue)}
	}
	for _, item := range n.Content {
		var t auth.Team
		errs = append(errs, mapping(item, "teams: ", map[string]func(*yaml.Node) []error{
			"name":       teamValue("name", func(v *yaml.Node) error { return v.Decode(&t.Name) }),
			"id":         teamValue("id", func(v *yaml.Node) error { return v.Decode(&t.ID) }),
			"removed":    teamValue("removed", func(v *yaml.Node) error { return v.Decode(&t.Removed) }),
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
		if isEverything(v) {
			t.Everything = true
			return nil
		}
		return teamScope("scope", &t.Scope)(v)
	}
}

// isEverything reports whether a scope is the word everything instead of a list.
func isEverything(v *yaml.Node) bool { return v.Kind == yaml.ScalarNode && v.Value == everything }

// teamWarnings returns auth.Authenticator.Warnings.
func (c *Config) teamWarnings() []string {
	o := c.AuthOptions()
	if o == nil {
		return nil
	}
	a, err := auth.New(o)
	if err != nil { // Load has rejected such options.
		return nil
	}
	return a.Warnings()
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
		contents := []string{t.Scope.String(), t.AlsoReads.String(), limitsContents(t.Limits)}
		if t.Removed {
			contents = []string{"removed"}
		}
		items[auth.TeamSetting(cmp.Or(t.ID, t.Name))] = strings.Join(contents, " ")
	}
	return sharedItems(items, "team")
}
