package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRelabelConfigs(t *testing.T) {
	c, err := Load([]byte(`write-relabel-configs:
- &debug {source_labels: [__name__], regex: 'debug_.*', action: DROP}
- {source_labels: [a], target_label: b, action: dropequal}
- {regex: 'user_id', action: labeldrop}
- {source_labels: [service.name], target_label: job}
- *debug
- {source_labels: [debug], regex: .+, action: drop}
`), nil)
	require.NoError(t, err)
	require.Len(t, c.WriteRelabelConfigs, 6)
	again, err := Load([]byte(c.YAML()), nil)
	require.NoError(t, err)
	require.Equal(t, c.YAML(), again.YAML())
	require.Contains(t, c.YAML(), "debug_.*")

	none, err := Load([]byte("write-relabel-configs:\n# - {regex: a, action: labeldrop}\n"), nil)
	require.NoError(t, err)
	require.Empty(t, c.InForce(none).WriteRelabelConfigs)
	require.Empty(t, c.NeedRestart(none))

	for rule, want := range map[string]string{
		`{source-labels: [a], action: drop}`:                    "line 3: write-relabel-configs: unknown key \"source-labels\": use \"source_labels\"",
		`{source_labels: a, action: drop}`:                      "source_labels is a list such as [job]",
		`{source_labels: [a], action: remove}`:                  `unknown relabel action "remove"`,
		`{source_labels: [a], regex: '(', action: drop}`:        "missing closing )",
		`{source_labels: [a]}`:                                  "requires 'target_label'",
		`{source_labels: [a], regex: b, action: labeldrop}`:     "requires only 'regex'",
		`{regex: 'debug_.*', action: drop}`:                     "add source_labels: [__name__]",
		`{regex: 'job|instance', action: labelkeep}`:            "would remove __name__",
		`{source_labels: [debug], action: drop}`:                "use `regex: .+` to",
		`{source_labels: [debug], regex: '^.*$', action: drop}`: "would discard every series",
		`{source_labels: [a, b], regex: .+, action: drop}`:      "use `regex: .+;.+` to",
		`{source_labels: [__name__], regex: .+, action: drop}`:  "would discard every series",
		`{action: labeldrop}`:                                   "would remove __name__",
		``:                                                      "expected a mapping",
	} {
		_, err := Load([]byte("write-relabel-configs:\n- {regex: a, action: labeldrop}\n- "+rule), nil)
		require.ErrorContains(t, err, want, rule)
		require.ErrorContains(t, err, "line 3: write-relabel-configs: ", rule)
	}
}

func TestUnknownKeyAdvice(t *testing.T) {
	for text, want := range map[string]string{
		"write_relabel_configs: []": `unknown key "write_relabel_configs": use "write-relabel-configs"`,
		"Max_Series: 1":             `use "max-series"`,
		"scrape_configs: []":        "--scrape-config",
		"global: {}":                "--scrape-config",
	} {
		_, err := Load([]byte(text), nil)
		require.ErrorContains(t, err, want)
	}
}
