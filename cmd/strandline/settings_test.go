package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

// TestListFlagsAdd: a flag of values separated by commas that is there twice has the values of
// both; of any other the last counts.
func TestListFlagsAdd(t *testing.T) {
	cmd := &cobra.Command{}
	addSettingFlags(cmd)
	if err := cmd.ParseFlags([]string{"--rule-files=a,b", "--webhook-allow", "10.0.0.0/8", "--rule-files", "c", "--webhook-allow", "::1/128", "--shards=2", "--shards=4"}); err != nil {
		t.Fatal(err)
	}
	file := ""
	c, err := settingsOf(cmd, &file)()
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"a", "b", "c"}; !slices.Equal(c.RuleFiles, want) || len(c.WebhookAllow) != 2 || c.Shards != 4 {
		t.Errorf("got %v, %v, %d shards", c.RuleFiles, c.WebhookAllow, c.Shards)
	}
}

func helpOf(t *testing.T, cmd *cobra.Command, args ...string) string {
	var out strings.Builder
	cmd.SetOut(&out)
	cmd.SetArgs(args)
	require.NoError(t, cmd.Execute())
	return out.String()
}

func TestServeHelpListsCommonFlags(t *testing.T) {
	help := helpOf(t, newRoot(), "serve", "--help")
	require.Equal(t, 12, strings.Count(help, "\n      --"), help)
	require.Contains(t, help, "strandline serve --help-all")
	require.Contains(t, helpOf(t, newRoot(), "check", "config", "--help"), "      --test-object-store")
}

func TestHelpGroupsAllCommands(t *testing.T) {
	help := helpOf(t, newRoot(), "--help")
	require.Contains(t, help, "Run a server:")
	require.NotContains(t, help, "Additional Commands:", "add the command with addGroup")
}

func TestHelpShowsBooleanFlagsWithoutValues(t *testing.T) {
	for _, args := range [][]string{{"query", "--help"}, {"help", "query"}} {
		help := helpOf(t, newRoot(), args...)
		require.Regexp(t, `\n  -h, --help +help for query\n`, help)
		require.Regexp(t, `\n      --trace +print .* result\n`, help)
	}
}

// TestFlagHelp checks that the help lists each flag once, under its topic and with its type.
func TestFlagHelp(t *testing.T) {
	got := map[string]string{}
	var heading string
	cmd := newServe()
	for line := range strings.Lines(helpOf(t, cmd, "--help-all")) {
		if !strings.HasPrefix(line, " ") {
			heading = strings.TrimSpace(line)
		} else if rest, ok := strings.CutPrefix(line, "      --"); ok {
			flag, _, _ := strings.Cut(rest, "  ")
			name, typ, _ := strings.Cut(flag, " ")
			got[name] += heading + typ
		}
	}
	want := map[string]string{
		"config": "Flags:string", "data": "Server flags:path", "insecure": "Security flags:",
		"retention": "Storage flags:duration", "head-bytes": "Advanced flags:size", "shards": "Storage flags:int|auto",
		"rule-files": "Rule and alert flags:list", "cluster-join": "Cluster flags:host:port",
	}
	for name, w := range want {
		if got[name] != w {
			t.Errorf("--%s: got %q, want %q", name, got[name], w)
		}
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if _, listed := got[f.Name]; !listed && f.Name != "help" || f.Value.Type() == "" {
			t.Errorf("--%s: listed %v, type %q", f.Name, listed, f.Value.Type())
		}
	})
}

func TestBooleanFlagsNeedNoValue(t *testing.T) {
	newServe().Flags().VisitAll(func(f *pflag.Flag) {
		isBool := f.Value.Type() == "bool" || f.Value.Type() == "boolfunc" || f.DefValue == "true" || f.DefValue == "false"
		isBool = isBool || f.Name == "influx-bucket-label" // Only its default is auto.
		if isBool != (f.NoOptDefVal == "true") {
			t.Errorf("--%s has the type %s, and the value %q without an argument", f.Name, f.Value.Type(), f.NoOptDefVal)
		}
	})
}

func TestEnvironmentSetsDefaultOfAutoReload(t *testing.T) {
	t.Setenv(autoReloadVariable, "true")
	file := filepath.Join(t.TempDir(), "strandline.yml")
	for text, want := range map[string]bool{"retention: 1y": true, "config.auto-reload: false": false} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := settingsOf(&cobra.Command{}, &file)()
		if err != nil {
			t.Fatal(err)
		}
		if c.AutoReload != want {
			t.Errorf("config.auto-reload with the file %q is %t, want %t", text, c.AutoReload, want)
		}
	}
}

func TestEnvironmentSetsExpectedNodes(t *testing.T) {
	t.Setenv(expectedNodesVariable, "12")
	c, err := settingsOf(&cobra.Command{}, new(""))()
	if err != nil {
		t.Fatal(err)
	}
	if c.ClusterExpectedNodes != 12 || !c.ShardsAuto {
		t.Errorf("cluster-expected-nodes is %d, and shards is auto: %t", c.ClusterExpectedNodes, c.ShardsAuto)
	}
}
