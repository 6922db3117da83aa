package main

import (
	"fmt"
	"os"
	_ "time/tzdata" // TZ must work where the system has no zone files, as in the container image

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func main() {
	root := newRoot()
	root.SetOut(&escapingWriter{w: os.Stdout})
	root.SetErr(&escapingWriter{w: os.Stderr})
	if err := root.Execute(); err != nil {
		fmt.Fprintln(root.ErrOrStderr(), "strandline:", err)
		os.Exit(1)
	}
}

// exclusiveFlags returns a PreRunE that rejects a flag in combination with any of the others.
func exclusiveFlags(flag string, others ...string) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error {
		for _, other := range others {
			if cmd.Flags().Changed(flag) && cmd.Flags().Changed(other) {
				return fmt.Errorf("--%s cannot be combined with --%s", flag, other)
			}
		}
		return nil
	}
}

// newRoot returns the command tree. Cobra adds the command completion.
func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:           "strandline",
		Short:         "A time-series database for metrics",
		Example:       "  strandline demo\n  strandline serve\n  strandline manual tutorial",
		SilenceUsage:  true,
		SilenceErrors: true,
		Version:       versionText(),
	}
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetFlagErrorFunc(explainMissingCommand)
	omitBooleanValuesFromHelp(root)

	addGroup(root, "Run a server", newServe(), newDemo(), newCheck(), newHashPassword(), newCluster(), newStandby(), newPromote(), newFeatureLevel())
	addGroup(root, "Query and monitor", newQuery(), newLive(), newDashboard(), newSelfAlerts())
	addGroup(root, "Manage data", newRetention(), newRelabel(), newDelete(), newBackfill())
	addGroup(root, "Migrate", newImport(), newCompare(), newCopy(), newExport())
	addGroup(root, "Back up and repair", newBackup(), newRestore(), newRecover(), newResend(), newInspect())
	const helpGroup = "Get help"
	addGroup(root, helpGroup, newManual(), newVersion(), newLicences(), newManPages())
	root.SetHelpCommandGroupID(helpGroup)
	root.SetCompletionCommandGroupID(helpGroup)

	for _, cmd := range root.Commands() {
		if !cmd.Runnable() { // for a misspelled subcommand, cobra would print help and exit with status 0
			cmd.Args = cobra.NoArgs
			cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
		}
	}
	return root
}

// omitBooleanValuesFromHelp makes the help of all commands show --flag instead of --flag[=true|false].
func omitBooleanValuesFromHelp(root *cobra.Command) {
	printHelp := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				f.Value = struct{ pflag.Value }{f.Value} // pflag adds the suffix to values with the method IsBoolFlag.
			}
		})
		printHelp(cmd, args)
	})
}

// addGroup adds commands that the help lists under the heading of a task.
func addGroup(root *cobra.Command, task string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: task, Title: task + ":"})
	for _, cmd := range commands {
		cmd.GroupID = task
		root.AddCommand(cmd)
	}
}
