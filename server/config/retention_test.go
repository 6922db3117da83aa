package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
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
		`{match: a, downsample-after: 6m}`:              "m is minutes",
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

func describeRetention(s RetentionSettings) string {
	text := "rules absent"
	if s.Rules != nil {
		text = fmt.Sprint(len(s.Rules), " rules")
	}
	if s.Retention != nil {
		text += fmt.Sprint(", retention ", *s.Retention)
	}
	if s.Bytes != nil {
		text += fmt.Sprint(", bytes ", *s.Bytes)
	}
	return text
}

// TestAbsentRetentionSettings checks that absent and explicit settings stay distinct through a reload,
// the status page and a dry run.
func TestAbsentRetentionSettings(t *testing.T) {
	running, err := Load([]byte("retention: 1h\nretention-bytes: 5\nretention-rules: [{match: a, keep: 1d}]"), nil)
	require.NoError(t, err)
	for file, want := range map[string]string{
		"":                    "rules absent",
		"retention: 395d":     "rules absent, retention 9480h0m0s",
		"retention: 0":        "rules absent, retention 0s",
		"retention-bytes: 0":  "rules absent, bytes 0",
		"retention-rules: []": "0 rules",
		"retention-rules: [{match: a, keep: 1d}, {match: b, keep: 0}]": "2 rules",
	} {
		c, err := Load([]byte(file), nil)
		require.NoError(t, err)
		shown, err := Load([]byte(running.InForce(c).YAML()), nil)
		require.NoError(t, err)
		proposed, _, err := running.RetentionWithFile(c.RetentionYAML())
		require.NoError(t, err)
		for _, got := range []RetentionSettings{c.RetentionSettings(), shown.RetentionSettings(), proposed} {
			require.Equal(t, want, describeRetention(got), file)
		}
	}
}

func TestFlagOverridesProposedFile(t *testing.T) {
	c, err := Load(nil, map[string]string{"retention": "2h"})
	require.NoError(t, err)
	s, warnings, err := c.RetentionWithFile("retention: 5y\nretention-bytes: 7")
	require.NoError(t, err)
	require.Equal(t, "rules absent, retention 2h0m0s, bytes 7", describeRetention(s))
	require.Equal(t, []string{"The server was started with --retention=2h, which overrides the value in the file."}, warnings)
	_, _, err = c.RetentionWithFile("listen: a:1")
	require.ErrorIs(t, err, ErrUnknownKey)
}

func FuzzRetentionWithFile(f *testing.F) {
	f.Add("retention: 1d\nretention-rules: [{match: a, keep: 0}]")
	f.Add("retention-rules: &a [*a]")
	c, err := Load(nil, map[string]string{"retention-bytes": "1"})
	require.NoError(f, err)
	f.Fuzz(func(t *testing.T, file string) {
		if s, _, err := c.RetentionWithFile(file); err == nil {
			require.EqualValues(t, 1, *s.Bytes)
		}
	})
}

func TestShadowedRuleWarning(t *testing.T) {
	for _, c := range []struct {
		first, second string
		shadowed      bool
	}{
		{`{env="dev"}`, `{job="a",env="dev"}`, true},
		{`{__name__=~"slo:.*"}`, `slo:errors`, true},
		{`{__name__=~"slo:.*"}`, `{__name__=~"slo:api:.*"}`, true},
		{`{a=~"x|y|z"}`, `{a=~"x|y"}`, true},
		{`{a!=""}`, `{a=~"x.+"}`, true},
		{`{a=~".+"}`, `{a=~"x.+"}`, true},
		{`{a=~".*"}`, `up`, true},
		{`{job="a",env="dev"}`, `{env="dev"}`, false},
		{`{__name__=~"slo:api:.*"}`, `{__name__=~"slo:.*"}`, false},
		{`{a=~"x|y"}`, `{a=~"x|y|z"}`, false},
		{`{a=~"x.*"}`, `{a=~"x|y.*"}`, false},
		{`{a="x"}`, `{a=~"(?i)x"}`, false},
		{`{a!=""}`, `{a!="x"}`, false},
	} {
		loaded, err := Load(fmt.Appendf(nil, "retention-rules: [{match: '%s', keep: 1d}, {match: '%s', keep: 5y}]", c.first, c.second), nil)
		require.NoError(t, err)
		got := strings.Join(loaded.Warnings(), "")
		require.Equal(t, c.shadowed, strings.Contains(got, "never applies, because rule 1"), "%+v: %s", c, got)
	}
}

func TestBackupKeepZeroWarning(t *testing.T) {
	for backup, want := range map[string]int{"": 0, ", backup: {keep: 14d}": 0, ", backup: {keep: 0}": 1} {
		c, err := Load([]byte("object-store: {url: 'file:///b'"+backup+"}"), nil)
		require.NoError(t, err)
		require.Len(t, c.Warnings(), want, backup)
	}
}
