package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cmd/strandline/internal/failpoint"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model"
)

// tierRestoreLimits follows the report of every restore from tier objects.
const tierRestoreLimits = `Each window is as it was at its last upload. The tier objects do not record the following:
  - Samples that had not moved to the bucket, metric metadata, dashboards and rules. They are not restored.
  - Deletes and retention after a window's last upload. Those samples are visible again, so repeat the deletes.
  - Whether the oldest or newest windows, or the newest version of an object, are lost. Check the time range and the counts above.
Start the server with the original retention settings. With the original's configuration, add --isolated to run a copy
that does not scrape, consume Kafka, evaluate rules, send alerts or use the object store.`

func newRestoreTier() *cobra.Command {
	var from, dir string
	var f bucketFlags
	o := &engine.TierRestoreOptions{}
	cmd := &cobra.Command{
		Use:   "tier",
		Short: "Create a data directory from the objects of the object-store tier, without a backup",
		Long: `Create a standalone data directory from the objects of the object-store tier. Use it if all disks are lost and
there is no backup. It restores only the samples that had moved to the bucket, as of each window's last upload,
and prints the objects that it used. It does not change the bucket. If it is interrupted, run it again.`,
		Example: "  strandline restore tier --from s3://bucket/prefix --data /var/lib/strandline",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			store, err := f.open(from)
			if err != nil {
				return err
			}
			defaults, err := config.Load(nil, nil)
			if err != nil {
				return err
			}
			if !cmd.Flags().Changed("replica-label") {
				o.PairLabel = defaults.ReplicaLabel
			}
			o.StoreIDs, o.Failpoint = strings.FieldsFunc(f.storeID, func(r rune) bool { return r == ',' }), failpoint.FromEnv()
			r, err := engine.RestoreTier(cmd.Context(), store, dir, o)
			switch {
			case errors.Is(err, engine.ErrUnreadableObject):
				return fmt.Errorf("%w\nif the server has had several store IDs, use --store-id NEW,OLD; otherwise use --skip-unreadable to restore the other objects", err)
			case errors.Is(err, engine.ErrAmbiguousBackup):
				return fmt.Errorf("%w, or --store-id NEW,OLD if they are successive IDs of one server", bucketError(from, err))
			case err != nil:
				return bucketError(from, err)
			}
			if err := writeRestoredTier(cmd.OutOrStdout(), dir, o.StoreIDs, r); err != nil || len(r.Skipped) == 0 {
				return err
			}
			return errors.New("the restored directory is usable but incomplete: it lacks the data that is listed as skipped")
		},
	}
	fl := cmd.Flags()
	fl.StringVar(&from, "from", "", "value of object-store.url, such as s3://bucket/prefix")
	fl.StringVar(&dir, "data", "", "data directory to create; must be empty if it exists")
	fl.IntVar(&o.Shards, "shards", 8, "number of shards of the new data directory; need not match the original")
	fl.StringVar(&o.PairLabel, "replica-label", "", "replica-label setting of the new server (default: that of serve)")
	fl.BoolVar(&o.SkipUnreadable, "skip-unreadable", false, "omit and list missing, corrupt or archived objects instead of failing")
	f.add(cmd)
	fl.Lookup("store-id").Usage = "store ID, if the prefix contains more than one; or a server's successive IDs, newest first and separated by commas"
	for _, name := range []string{"from", "data"} {
		if err := cmd.MarkFlagRequired(name); err != nil {
			panic(err) // the flag is defined above
		}
	}
	return cmd
}

func writeRestoredTier(w io.Writer, dir string, storeIDs []string, r *engine.RestoredTier) error {
	var b strings.Builder
	var samples int64
	for _, x := range r.Windows {
		samples += x.Samples
		fmt.Fprintf(&b, "%d samples of %d series between %s, from:\n  %s\n", x.Samples, x.Series, model.Span(x.MinT, x.MaxT), strings.Join(x.Objects, "\n  "))
		if x.UncertainSeries > 0 {
			fmt.Fprintf(&b, "  %d of the series are only in a replaced object, and may have been deleted\n", x.UncertainSeries)
		}
	}
	for _, err := range r.Skipped {
		fmt.Fprintf(&b, "skipped, so its samples are missing or outdated: %v\n", err)
	}
	if len(storeIDs) > 1 {
		fmt.Fprintf(&b, "warning: where the stores have the same window, a series that %s lacks counts as deleted and was not restored; "+
			"if the store IDs belong to different servers, restore each into its own directory\n", storeIDs[0])
	}
	span := model.Span(r.Windows[0].MinT, r.Windows[len(r.Windows)-1].MaxT)
	_, err := fmt.Fprintf(w, "%srestored %d samples in %d windows between %s into %s\n\n%s\n", &b, samples, len(r.Windows), span, dir, tierRestoreLimits)
	return err
}
