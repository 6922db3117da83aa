package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/app"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal/vfs"
)

func newCheck() *cobra.Command {
	cmd := &cobra.Command{Use: "check", Short: "Validate a configuration file, rule files, dashboards or a data directory"}
	cmd.AddCommand(newCheckConfig(), newCheckData(), newCheckRules(), newCheckDashboards())
	return cmd
}

// newCheckFiles returns a command that verifies files with PromQL in them. check says what is in a good
// one.
func newCheckFiles(use, short string, check func(cmd *cobra.Command, file string, data []byte, p parser.Parser) (string, error)) *cobra.Command {
	var features []string
	cmd := &cobra.Command{Use: use, Short: short, Args: cobra.MinimumNArgs(1), RunE: func(cmd *cobra.Command, args []string) error {
		o := &query.Options{}
		if err := o.Enable(features...); err != nil {
			return err
		}
		var errs []error
		for _, file := range args {
			data, err := textfile.Read(file)
			found := ""
			if err == nil {
				found, err = check(cmd, file, data, query.NewParser(o))
			}
			if err != nil {
				errs = append(errs, err)
				continue
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s: ok: %s\n", file, found)
		}
		return errors.Join(errs...)
	}}
	cmd.Flags().StringSliceVar(&features, "promql-features", nil, "PromQL features to enable, as for serve")
	return cmd
}

func newCheckConfig() *cobra.Command {
	var file string
	var testStore bool
	cmd := &cobra.Command{
		Use:   "config [FILE]",
		Short: "Validate a configuration file and report each error with its line number",
		Long: `Validate a configuration file and the rule files, scrape configuration and certificates that it refers to. This
reports every error that would prevent serve from starting, except errors in the data directory. Pass the same flags as
to serve. FILE can be omitted if --config.file names a Prometheus configuration file.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := cmd.Flag("config.file").Value.String()
			if len(args) > 0 {
				file, name = args[0], args[0]
			} else if name == "" {
				return errors.New("specify a Strandline configuration file, or a Prometheus one with --config.file")
			}
			c, err := settingsOf(cmd, &file)()
			if err != nil {
				return err
			}
			if file != "" && c.FileIsEmpty() {
				return fmt.Errorf("%s: the file has no settings, so the server would run with its defaults and without authentication", file)
			}
			warnings, err := app.Check(c)
			if err != nil {
				if file != "" {
					err = fmt.Errorf("%s: %w", file, err)
				}
				return err
			}
			for _, warning := range warnings {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning:", warning)
			}
			if testStore {
				if err := app.CheckObjectStore(cmd.Context(), c); err != nil {
					return err
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s: ok\n", c.ObjectStore.URL)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: ok\n", name)
			return err
		},
	}
	cmd.Flags().BoolVar(&testStore, "test-object-store", false, "also write, read, list and delete a small object, and report missing permissions")
	addSettingFlags(cmd)
	return cmd
}

func newCheckData() *cobra.Command {
	var o engine.Options
	cmd := &cobra.Command{
		Use:   "data DIR",
		Short: "Verify every checksum and cross-reference in a stopped server's data directory",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			owned, err := cluster.OwnsFolder(vfs.OS{}, args[0])
			if err != nil {
				return err
			}
			if owned { // its log is not a single node's
				o.Replicate = func(*engine.Replicas) (engine.Committer, error) { return nil, engine.ErrReplicated }
			}
			faults := 0
			err = engine.Check(args[0], &o, func(path string, err error) {
				faults++
				fmt.Fprintf(cmd.OutOrStdout(), "%s: %s\n", path, strings.TrimPrefix(err.Error(), path+": "))
			})
			if err != nil {
				return err
			}
			if faults > 0 {
				return fmt.Errorf("%s: %w: %d", args[0], errDamaged, faults)
			}
			note := ""
			if n := tieredBlocks(args[0]); n > 0 {
				note = fmt.Sprintf("; %d blocks are in the object store, and only their local indexes were checked", n)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: ok%s\n", args[0], note)
			return err
		},
	}
	cmd.Flags().StringVar(&o.WarmDir, "warm-dir", "", "directory of the warm tier, if it is outside DIR")
	cmd.Flags().StringVar(&o.ColdDir, "cold-dir", "", "directory of the cold tier, if it is outside DIR")
	return cmd
}

// tieredBlocks counts the blocks of a valid data directory whose samples are only in the object store.
func tieredBlocks(dir string) (n int) {
	shards, _ := os.ReadDir(filepath.Join(dir, "shards")) // engine.Check has reported any error
	for _, entry := range shards {
		m, err := shard.ReadManifest(vfs.OS{}, filepath.ToSlash(filepath.Join(dir, "shards", entry.Name())))
		if err != nil {
			continue
		}
		for _, b := range m.Blocks {
			if b.Object != nil {
				n++
			}
		}
	}
	return n
}

func newCheckRules() *cobra.Command {
	return newCheckFiles("rules FILE...", "Validate recording and alerting rule files and report each error with its line number",
		func(cmd *cobra.Command, file string, data []byte, p parser.Parser) (string, error) {
			groups, err := rules.Parse(file, data, p, rules.Defaults{Interval: time.Minute})
			n := 0
			for _, g := range groups {
				n += len(g.Rules)
			}
			for _, warning := range rules.Warnings(groups) {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s: warning: %s\n", file, warning)
			}
			return fmt.Sprintf("%d groups, %d rules", len(groups), n), err
		})
}
