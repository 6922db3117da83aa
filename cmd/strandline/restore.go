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
				return restoreFromBucket(cmd, &f, from, dir, at)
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
	f.add(cmd)
	cmd.AddCommand(newRestoreTier())
	for _, name := range []string{"from", "data"} {
		if err := cmd.MarkFlagRequired(name); err != nil {
			panic(err) // the flag is defined above
		}
	}
	return cmd
}

func restoreFromBucket(cmd *cobra.Command, f *bucketFlags, url, dir, at string) (err error) {
	o := &engine.ObjectRestoreOptions{StoreID: f.storeID, Failpoint: failpoint.FromEnv()}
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
	if errors.Is(err, engine.ErrNotRecoverable) {
		return fmt.Errorf("%w\nuse --time to select a time within a recoverable range", err)
	} else if err != nil {
		return bucketError(url, err)
	}
	warnOfProblems(cmd, p.Backup)
	newer := ""
	if p.Newest.After(p.Time) {
		newer = fmt.Sprintf(" (some shards up to %s)", p.Newest.Format(time.RFC3339Nano))
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "restored store %s as of %s%s into %s: %d shards, %d bytes downloaded; last log index per shard %v\n",
		p.Backup.StoreID, p.Time.Format(time.RFC3339Nano), newer, dir, len(p.Indexes), p.Downloaded, p.Indexes)
	return err
}
