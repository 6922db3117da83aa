package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/failpoint"
	"github.com/strandline-db/strandline/cmd/strandline/internal/s3"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/wal/vfs"
)

// restoreFlags are the flags of the restore command.
type restoreFlags struct {
	from, dir, at string
	allowMissing  bool
	node, peers   string
	bucket        bucketFlags
}

func newRestore() *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use:   "restore",
		Short: "Create a data directory from a backup in a directory or an object store",
		Long: `Create a data directory from a backup. The result is a standalone data directory that contains all tiers and
can bootstrap a cluster. Every file is verified.

To restore directly into a cluster, run the command on every node with --cluster-node and --cluster-peers. Each
node then copies only its own shards.

A failed restore from a directory removes everything that it has written. A failed or interrupted restore from an
object store resumes when you run it again. "strandline backup list" shows the times that can be restored.`,
		Example: `  strandline restore --from /mnt/backups/monday --data /var/lib/strandline
  strandline restore --from s3://bucket/prefix --data /var/lib/strandline --time 2026-01-31T09:15:00Z
  strandline restore --from /mnt/backups/monday --data /var/lib/strandline --cluster-node n1 --cluster-peers n1=a:9596,n2=b:9596,n3=c:9596`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	fl := cmd.Flags()
	fl.StringVar(&f.from, "from", "", "directory of the backup, or URL of a continuous backup such as s3://bucket/prefix")
	fl.StringVar(&f.dir, "data", "", "data directory to create; must be empty if it exists")
	fl.StringVar(&f.at, "time", "", "point in time of a continuous backup to restore, in RFC 3339 format or Unix seconds (default: the latest)")
	fl.BoolVar(&f.allowMissing, "allow-missing", false, "restore the remaining data if objects of a continuous backup are lost, list the missing data, and exit with status 1 if there is any")
	fl.StringVar(&f.node, "cluster-node", "", "restore only the shards of this node of a new cluster; requires --cluster-peers")
	fl.StringVar(&f.peers, "cluster-peers", "", "all nodes of the new cluster, as for serve: n1=host:port,n2=host:port,n3=host:port")
	f.bucket.add(cmd)
	cmd.AddCommand(newRestoreTier())
	for _, name := range []string{"from", "data"} {
		if err := cmd.MarkFlagRequired(name); err != nil {
			panic(err) // the flag is defined above
		}
	}
	cmd.MarkFlagsRequiredTogether("cluster-node", "cluster-peers")
	return cmd
}

func (f *restoreFlags) run(cmd *cobra.Command) error {
	var node engine.RestoreNode
	if cmd.Flags().Changed("cluster-node") {
		peers, err := cluster.ParsePeers(f.peers)
		if err != nil {
			return err
		}
		if node, err = cluster.NewRestoreNode(vfs.OS{}, f.dir, f.node, peers); err != nil {
			return err
		}
	}
	if s3.IsURL(f.from) {
		return f.fromBucket(cmd, node)
	}
	if err := rejectBucketFlags(cmd); err != nil {
		return err
	}
	b, err := engine.RestoreForNode(cmd.Context(), vfs.OS{}, f.from, f.dir, node)
	if err != nil {
		return err
	}
	if err := writeBackup(cmd.OutOrStdout(), "restored into "+f.dir, b); err != nil {
		return err
	}
	_, err = fmt.Fprint(cmd.OutOrStdout(), f.nextSteps(node, b.Shards))
	return err
}

// nextSteps explains how to start the restored directory. shards is the number of shards in the backup.
func (f *restoreFlags) nextSteps(node engine.RestoreNode, shards int) string {
	if node == nil {
		return startAdvice("--data " + f.dir)
	}
	return fmt.Sprintf("\nNode %s has the shards %v of %d. The cluster starts when every node has restored the same data and is running.\n%s",
		f.node, node.Shards(shards), shards, startAdvice(fmt.Sprintf("--data %s --cluster-node %s --cluster-peers %s", f.dir, f.node, f.peers)))
}

// formatIndexes lists the last log index of each shard, with "-" for those that the node has not restored.
func formatIndexes(indexes []uint64, node engine.RestoreNode) []string {
	list := make([]string, len(indexes))
	for i, index := range indexes {
		list[i] = "-"
		if node == nil || slices.Contains(node.Shards(len(indexes)), i) {
			list[i] = fmt.Sprint(index)
		}
	}
	return list
}

// startAdvice follows the report of every restore. flags are the flags of serve that select the restored data.
func startAdvice(flags string) string {
	return fmt.Sprintf(`
The restored data includes the original's stored rules and webhooks. To run a copy that does not scrape, consume Kafka,
evaluate rules, send alerts, call webhooks or use the object store, even with the original's configuration:

  strandline serve %s --isolated

To replace the original, omit --isolated. If a node exceeds retention-bytes, the limit is suspended and deletes nothing.
If the original has a standby, first read "Restoring one side" in "strandline manual standby".
`, flags)
}

func (f *restoreFlags) fromBucket(cmd *cobra.Command, node engine.RestoreNode) (err error) {
	o := &engine.ObjectRestoreOptions{StoreID: f.bucket.storeID, AllowMissing: f.allowMissing, Node: node, Failpoint: failpoint.FromEnv()}
	if cmd.Flags().Changed("time") { // an empty value must not select the latest point, which may follow a delete
		if o.Time, err = client.ParseTime(f.at); err != nil || o.Time.IsZero() {
			return fmt.Errorf("invalid --time %q: expected RFC 3339 format, such as 2026-01-31T09:15:00Z, or Unix seconds", f.at)
		}
	}
	store, err := f.bucket.open(f.from)
	if err != nil {
		return err
	}
	var end func()
	o.Progress, end = progressOfBytes(cmd.ErrOrStderr())
	p, err := engine.RestoreFromObjects(cmd.Context(), store, f.dir, o)
	end()
	if err != nil && !errors.Is(err, engine.ErrPartialRestore) {
		return restoreError(f.from, err)
	}
	warnOfProblems(cmd, p.Backup)
	newer := ""
	if p.Newest.After(p.Time) {
		newer = fmt.Sprintf(" (can include writes up to %s)", p.Newest.Format(time.RFC3339Nano))
	}
	report := fmt.Sprintf("restored store %s as of %s%s into %s: %d shards, %d bytes downloaded; last log index per shard %v\n",
		p.Backup.StoreID, p.Time.Format(time.RFC3339Nano), newer, f.dir, len(p.Indexes), p.Downloaded, formatIndexes(p.Indexes, node))
	if err != nil {
		report, err = "partially "+report, fmt.Errorf("%w; %s can be used, but lacks the data that is listed as missing", err, f.dir)
	}
	for _, m := range p.Missing {
		report += fmt.Sprintln("missing:", m)
	}
	if node != nil && o.Time.IsZero() {
		report += "If the original still writes to the bucket, the latest point changes. In that case, restore every node with the same --time.\n"
	}
	_, writeErr := fmt.Fprint(cmd.OutOrStdout(), report+f.nextSteps(node, len(p.Indexes)))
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
