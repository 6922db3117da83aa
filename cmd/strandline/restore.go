package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cmd/strandline/internal/failpoint"
	"github.com/strandline-db/strandline/cmd/strandline/internal/s3"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/wal/vfs"
)

func newRestore() *cobra.Command {
	var from, dir, at string
	var allowMissing bool
	var f bucketFlags
	cmd := &cobra.Command{
		Use:   "restore",
		Short: "Create a data directory from a backup in a directory or an object store",
		Long: `Create a data directory from a backup. The result is a standalone data directory that contains all tiers and
can bootstrap a cluster. Every file is verified.

A failed restore from a directory removes everything that it has written. A failed or interrupted restore from an
object store resumes when you run it again. "strandline backup list" shows the times that can be restored.`,
		Example: `  strandline restore --from /mnt/backups/monday --data /var/lib/strandline
  strandline restore --from s3://bucket/prefix --data /var/lib/strandline --time 2026-01-31T09:15:00Z`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if s3.IsURL(from) {
				return restoreFromBucket(cmd, &f, from, dir, at, allowMissing)
			}
			if err := rejectBucketFlags(cmd); err != nil {
				return err
			}
			b, err := engine.Restore(cmd.Context(), vfs.OS{}, from, dir)
			if err != nil {
				return err
			}
			return writeBackup(cmd.OutOrStdout(), "restored into "+dir, b)
		},
	}
	cmd.Flags().StringVar(&from, "from", "", "directory of the backup, or URL of a continuous backup such as s3://bucket/prefix")
	cmd.Flags().StringVar(&dir, "data", "", "data directory to create; must be empty if it exists")
	cmd.Flags().StringVar(&at, "time", "", "point in time of a continuous backup to restore, in RFC 3339 format or Unix seconds (default: the latest)")
	cmd.Flags().BoolVar(&allowMissing, "allow-missing", false, "restore the remaining data if objects of a continuous backup are lost, list the missing data, and exit with status 1 if there is any")
	f.add(cmd)
	cmd.AddCommand(newRestoreTier())
	for _, name := range []string{"from", "data"} {
		if err := cmd.MarkFlagRequired(name); err != nil {
			panic(err) // the flag is defined above
		}
	}
	return cmd
}

func restoreFromBucket(cmd *cobra.Command, f *bucketFlags, url, dir, at string, allowMissing bool) (err error) {
	o := &engine.ObjectRestoreOptions{StoreID: f.storeID, AllowMissing: allowMissing, Failpoint: failpoint.FromEnv()}
	if cmd.Flags().Changed("time") { // an empty value must not select the latest point, which may follow a delete
		if o.Time, err = parseTime(at); err != nil || o.Time.IsZero() {
			return fmt.Errorf("invalid --time %q: expected RFC 3339 format, such as 2026-01-31T09:15:00Z, or Unix seconds", at)
		}
	}
	store, err := f.open(url)
	if err != nil {
		return err
	}
	var end func()
	o.Progress, end = progressOfBytes(cmd.ErrOrStderr())
	p, err := engine.RestoreFromObjects(cmd.Context(), store, dir, o)
	end()
	if err != nil && !errors.Is(err, engine.ErrPartialRestore) {
		return restoreError(url, err)
	}
	warnOfProblems(cmd, p.Backup)
	newer := ""
	if p.Newest.After(p.Time) {
		newer = fmt.Sprintf(" (can include writes up to %s)", p.Newest.Format(time.RFC3339Nano))
	}
	report := fmt.Sprintf("restored store %s as of %s%s into %s: %d shards, %d bytes downloaded; last log index per shard %v\n",
		p.Backup.StoreID, p.Time.Format(time.RFC3339Nano), newer, dir, len(p.Indexes), p.Downloaded, p.Indexes)
	if err != nil {
		report, err = "partially "+report, fmt.Errorf("%w; %s can be used, but lacks the data that is listed as missing", err, dir)
	}
	for _, m := range p.Missing {
		report += fmt.Sprintln("missing:", m)
	}
	_, writeErr := fmt.Fprint(cmd.OutOrStdout(), report)
	return errors.Join(err, writeErr)
}

// restoreError adds the flags that let a failed restore succeed.
func restoreError(url string, err error) error {
	if !errors.Is(err, engine.ErrNotRecoverable) {
		err = bucketError(url, err)
	} else if !errors.Is(err, engine.ErrNoTimeRange) {
		err = fmt.Errorf("%w\nuse --time to select a time within a recoverable range", err)
	}
	if errors.Is(err, engine.ErrEarlierRelease) {
		err = fmt.Errorf("%w\nomit --time to restore the latest point, or use --allow-missing to restore this time anyway", err)
	}
	if errors.Is(err, engine.ErrMissingObjects) {
		err = fmt.Errorf("%w\nuse --allow-missing to restore the remaining data and list what is missing", err)
	}
	return err
}
