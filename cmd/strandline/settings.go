package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/textfile"
)

// valueSyntax explains the flag types whose syntax is not obvious.
const valueSyntax = `
Values:
  duration  A number with a unit, such as 15s, 1h30m, 7d or 1y.
  size      A number of bytes with an optional unit, such as 1048576, 256MiB or 2GiB.
  list      Comma-separated values, in double quotes if they contain a comma. Repeating the flag appends to the list.
  Flags without a type are booleans. Disable one with --flag=false.
`

// addSettingFlags adds a flag for every setting that is not file-only. The command's help lists the
// common ones, and --help-all lists all of them by topic.
func addSettingFlags(cmd *cobra.Command) {
	common := pflag.NewFlagSet("common", pflag.ContinueOnError)
	common.SortFlags = false
	common.AddFlagSet(cmd.Flags()) // the command's own flags
	for _, s := range config.Settings() {
		if s.FileOnly {
			continue
		}
		help := strings.ReplaceAll(s.Help, "`", "'") // pflag treats text in backquotes as the type name
		f := cmd.Flags().VarPF(&settingFlag{text: s.Default, typ: s.Type, list: s.List}, s.Name, "", help)
		if s.Switch {
			f.NoOptDefVal = "true"
		}
	}
	for name := range strings.FieldsSeq(commonFlags) {
		common.AddFlag(cmd.Flags().Lookup(name))
	}
	cmd.SetUsageFunc(func(cmd *cobra.Command) error { return printCommonUsage(cmd, common) })
	cmd.Flags().BoolFunc("help-all", "list all flags by topic", func(value string) error {
		cmd.SetUsageFunc(printUsageByTopic)
		return cmd.Flags().Set("help", value)
	})
	cmd.SetFlagErrorFunc(explainPrometheusFlag)
}

// helpWidth is the column at which the descriptions of flags are wrapped.
const helpWidth = 120

// commonFlags are the settings that most users need, in the order of the help.
const commonFlags = `data listen retention retention-bytes scrape config.file rule-files alertmanagers
	external-url backup-dir log-level`

func printCommonUsage(cmd *cobra.Command, common *pflag.FlagSet) error {
	_, err := fmt.Fprintf(cmd.OutOrStderr(), "Usage:\n  %s\n\nCommon flags:\n%s\nRun `%s --help-all` for all flags, including those for TLS, clusters and limits.\n",
		cmd.UseLine(), common.FlagUsagesWrapped(helpWidth), cmd.CommandPath())
	return err
}

// printUsageByTopic prints the command's own flags, followed by the settings of each topic.
func printUsageByTopic(cmd *cobra.Command) error {
	headings := []string{"Flags"}
	headingOf := map[string]string{}
	for _, s := range config.Settings() {
		headingOf[s.Name] = s.Topic + " flags"
		headings = append(headings, headingOf[s.Name])
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Usage:\n  %s\n", cmd.UseLine())
	for _, heading := range slices.Compact(headings) {
		group := pflag.NewFlagSet(heading, pflag.ContinueOnError)
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if cmp.Or(headingOf[f.Name], "Flags") == heading {
				group.AddFlag(f)
			}
		})
		fmt.Fprintf(&b, "\n%s:\n%s", heading, group.FlagUsagesWrapped(helpWidth))
	}
	_, err := fmt.Fprint(cmd.OutOrStderr(), b.String(), valueSyntax)
	return err
}

// settingFlag holds the unparsed value of a setting, so that config.Load parses flags and the
// configuration file in the same way. Repeating a list flag appends to it, because keeping only the
// last value would silently drop rule files or networks.
type settingFlag struct {
	text, typ   string
	list, given bool
}

var _ pflag.Value = (*settingFlag)(nil)

// String implements pflag.Value.
func (f *settingFlag) String() string { return f.text }

// Set implements pflag.Value; it never fails.
func (f *settingFlag) Set(s string) error {
	if f.list && f.given {
		s = f.text + "," + s
	}
	f.text, f.given = s, true
	return nil
}

// Type implements pflag.Value.
func (f *settingFlag) Type() string { return f.typ }

// These environment variables set the defaults of settings. The Helm chart uses them because older servers, which reject
// the flags, ignore them.
const (
	autoReloadVariable    = "STRANDLINE_AUTO_RELOAD"
	expectedNodesVariable = "STRANDLINE_CLUSTER_EXPECTED_NODES"
	diskPercentVariable   = "STRANDLINE_RETENTION_DISK_PERCENT"
)

// settingsOf returns a function that reads the settings, at startup and at each reload.
func settingsOf(cmd *cobra.Command, file *string) func() (*config.Config, error) {
	return func() (*config.Config, error) {
		flags := map[string]string{}
		cmd.Flags().Visit(func(f *pflag.Flag) { flags[f.Name] = f.Value.String() })
		var data []byte
		if *file != "" {
			var err error
			if data, err = textfile.Read(*file); err != nil {
				return nil, err
			}
		}
		c, err := config.Load(data, flags)
		for variable, setting := range map[string]string{
			autoReloadVariable:    "config.auto-reload",
			expectedNodesVariable: "cluster-expected-nodes",
			diskPercentVariable:   "retention-disk-percent",
		} {
			if value := os.Getenv(variable); err == nil && value != "" && !c.IsSet(setting) {
				flags[setting] = value
				if c, err = config.Load(data, flags); err != nil {
					return nil, fmt.Errorf("%s: %w", variable, err)
				}
			}
		}
		if err != nil && *file != "" {
			err = fmt.Errorf("%s: %w", *file, err)
		}
		return c, err
	}
}
