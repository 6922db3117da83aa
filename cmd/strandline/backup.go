package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cmd/strandline/internal/s3"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/wal/vfs"
)

func newBackup() *cobra.Command {
	var f queryFlags
	cmd := &cobra.Command{
		Use:   "backup NAME",
		Short: "Back up a running server or cluster to the server's backup-dir",
		Long: `Back up a running server or cluster to the backup-dir of the server that receives the request.
The backup contains every write acknowledged before it started. Any node can back up the whole
cluster: it fetches remote shards from the nodes that store them.

A backup on the data disk does not protect against the loss of that disk or the corruption of a
block, so copy it elsewhere.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			a, err := f.Change(cmd.Context(), "/api/v1/admin/backup", url.Values{"name": args})
			if err != nil {
				return err
			}
			if f.format == "json" {
				return writeJSON(cmd.OutOrStdout(), a)
			}
			if f.format != "table" {
				return fmt.Errorf("%w, got %q", errFormat, f.format)
			}
			b := &engine.Backup{}
			if err := json.Unmarshal(a.Data, b); err != nil {
				return err
			}
			if b.UnreadBytes > 0 {
				cmd.PrintErrf("warning: %d of %d bytes were linked without being read, so recent corruption would not have been noticed; "+
					"to check them, run `strandline backup verify BACKUP-DIR/%s` on the server\n", b.UnreadBytes, b.Bytes(), b.Name)
			}
			return writeBackup(cmd.OutOrStdout(), "made", b)
		},
	}
	f.clusterFlags(cmd)
	cmd.AddCommand(newBackupList(), newBackupVerify(), newBackupReleaseObjects())
	return cmd
}

func writeBackup(w io.Writer, what string, b *engine.Backup) error {
	_, err := fmt.Fprintf(w, "backup %s of %s %s: %d shards, %d files, %d bytes; records at revision %d; last log index per shard %v\n",
		b.Name, b.Made.Format(time.RFC3339), what, b.Shards, len(b.Files), b.Bytes(), b.Revision, b.Indexes)
	return err
}

func newBackupVerify() *cobra.Command {
	var f bucketFlags
	cmd := &cobra.Command{
		Use:   "verify DIR|URL",
		Short: "Verify every checksum and cross-reference of a backup",
		Long: `Verify every checksum and cross-reference of a backup in a directory, or of a continuous backup such as
s3://bucket/prefix. A continuous backup is downloaded completely, with up to eight objects at a time in TMPDIR.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if s3.IsURL(args[0]) {
				return verifyBucket(cmd, &f, args[0])
			}
			if err := rejectBucketFlags(cmd); err != nil {
				return err
			}
			out, faults := cmd.OutOrStdout(), 0
			b, err := engine.VerifyBackup(cmd.Context(), vfs.OS{}, args[0], func(path string, err error) {
				faults++
				fmt.Fprintf(out, "%s: %v\n", path, err)
			})
			if err != nil {
				return err
			}
			if faults > 0 {
				return fmt.Errorf("%s: %w: %d", args[0], errDamaged, faults)
			}
			return writeBackup(out, "is valid", b)
		},
	}
	f.add(cmd)
	return cmd
}
