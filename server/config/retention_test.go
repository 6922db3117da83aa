package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestRetentionRules(t *testing.T) {
	c, err := Load([]byte(`retention-rules:
  - {match: '{__name__=~"slo:.*"}', keep: 0}
  - {match: 'up{env="dev"}', keep: 7d}
  - {match: '{job="node"}', keep: 2y, downsample-after: 90d}
  - {match: '{}', downsample-after: 1h}
`), nil)
	if err != nil {
		t.Fatal(err)
	}
	if c, err = Load([]byte(c.InForce(c).YAML()), nil); err != nil {
		t.Fatal(err)
	}
	rules, err := c.ParseRetentionRules(c.RetentionRulesYAML())
	if err != nil {
		t.Fatal(err)
	}
	var got string
	for _, r := range rules {
		got += fmt.Sprintln(r.Selector(), r.Keep, r.DownsampleAfter)
	}
	const want = `{__name__=~"slo:.*"} -1ns 0s
{env="dev", __name__="up"} 168h0m0s 0s
{job="node"} 17520h0m0s 2160h0m0s
{} 0s 1h0m0s
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestInvalidRetentionRules(t *testing.T) {
	expensive := `{match: 'a{b=~"` + strings.Repeat("a{1000}", 40) + `"}', keep: 1d}`
	for rule, want := range map[string]string{
		`{match: 'a{', keep: 1d}`:                       "expected a quoted selector",
		`{match: {job="a"}, keep: 1d}`:                  "expected a single value",
		expensive:                                       "counted repetitions",
		`{match: a}`:                                    "keep is missing",
		`{keep: 1d}`:                                    "match is missing",
		`{match: a, keep: -1d}`:                         "keep: ",
		`{match: a, keeps: 1d}`:                         `"keeps"`,
		`{match: a, downsample-after: 0}`:               "greater than 0",
		`{match: a, keep: 1d, downsample-after: 2d}`:    "must be less than keep (1d)",
		`{match: up, keep: 2d}`:                         "rule 1 already matches",
		`{match: '{a="b", sender=~"x|y"}', keep: 100d}`: `replica label "sender"`,
	} {
		_, err := Load([]byte("retention-rules:\n- {match: up, keep: 1d}\n- "+rule), map[string]string{"replica-label": "sender"})
		if err == nil || !strings.HasPrefix(err.Error(), "line 3: retention-rules: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want line 3 and %q", rule, err, want)
		}
	}
}
