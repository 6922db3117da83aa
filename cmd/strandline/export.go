package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// exportFlags are the flags of the export command.
type exportFlags struct {
	data, format      string
	match, start, end string
	maxRows           int
	partial           bool
	engine            engine.Options
}

func newExport() *cobra.Command {
	var f exportFlags
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Write the samples in a stopped server's data directory as JSON lines or CSV",
		Long: `Write the samples in a stopped server's data directory as JSON lines or CSV.

To move data to another database, use copy instead. Other databases may silently skip exported lines that contain
stale markers, native histograms or downsampled data.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runExport(cmd.Context(), &f, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	fl := cmd.Flags()
	fl.StringVar(&f.data, "data", "./data", "data directory")
	formatFlag(fl, &f.format, "jsonl", "output format: jsonl (samples and exemplars), or csv (samples, with one column per label)")
	fl.StringVar(&f.match, "match", `{__name__!=""}`, "series selector")
	fl.StringVar(&f.start, "start", "", "start time, as RFC 3339 or Unix seconds (default: the oldest sample)")
	fl.StringVar(&f.end, "end", "", "end time, as RFC 3339 or Unix seconds (default: the newest sample)")
	fl.IntVar(&f.maxRows, "max-rows-per-line", 0, "maximum number of samples per line (default and upper limit: 100000)")
	fl.BoolVar(&f.partial, "partial", false, "export the directory of a cluster node even if it has only some of the shards")
	fl.StringVar(&f.engine.WarmDir, "warm-dir", "", "directory of the warm tier, if it is outside the data directory")
	fl.StringVar(&f.engine.ColdDir, "cold-dir", "", "directory of the cold tier, if it is outside the data directory")
	return cmd
}

func runExport(ctx context.Context, f *exportFlags, w, stderr io.Writer) (err error) {
	match, minT, maxT, err := migrate.Selection{Match: f.match, Start: f.start, End: f.end}.Parse()
	if err != nil {
		return err
	}
	switch {
	case f.format != "jsonl" && f.format != "csv":
		return fmt.Errorf("--format: expected jsonl or csv, got %q", f.format)
	case f.format == "csv" && f.maxRows != 0:
		return errors.New("--max-rows-per-line applies only to --format jsonl")
	}
	if err := requireStore(f.data); err != nil {
		return err
	}
	db, err := openForExport(f.data, f.engine)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	if err := checkAllShards(f.data, db.Stats().Shards); err != nil {
		if !f.partial {
			return fmt.Errorf("%w; for all series, use /api/v1/export on the running cluster, or restore a backup without --cluster-node; "+
				"to export only the series in this directory, pass --partial", err)
		}
		fmt.Fprintln(stderr, "warning:", err)
	}
	if before := db.DownsampledBefore(); minT < before {
		fmt.Fprintln(stderr, "note:", api.ExportWarning(before, f.format))
	}
	out := bufio.NewWriter(w)
	reader := exportReader(db)
	lines := api.ExportLines(ctx, reader, minT, maxT, [][]*labels.Matcher{match}, f.maxRows)
	if f.format == "csv" {
		lines = api.ExportCSV(ctx, reader, minT, maxT, [][]*labels.Matcher{match})
	}
	for line, err := range lines {
		if err != nil {
			return err
		}
		if _, err := out.Write(line); err != nil {
			return err
		}
	}
	return out.Flush()
}

// exportPieceSeries is small because an export has no memory budget that would divide its selection. The engine's
// default would let it select a million ended series at once.
const exportPieceSeries = 256

// openForExport opens a data directory without changing its samples.
func openForExport(dir string, o engine.Options) (*engine.DB, error) {
	o.Passive = true
	o.PieceSeries = exportPieceSeries
	return engine.Open(dir, &o)
}

// checkAllShards fails if dir belongs to a cluster node that lacks some of the count shards.
func checkAllShards(dir string, count int) error {
	absent, err := cluster.AbsentShards(vfs.OS{}, dir, count)
	if err != nil {
		return fmt.Errorf("failed to check whether %s has all shards: %w", dir, err)
	}
	if len(absent) > 0 {
		return fmt.Errorf("the export is incomplete, because %s belongs to a cluster node that lacks the shards %v of %d", dir, absent, count)
	}
	return nil
}

// requireStore rejects a directory in which engine.Open would create an empty store.
func requireStore(dir string) error {
	for _, name := range []string{"FORMAT", "shards"} {
		if _, err := os.Stat(filepath.Join(dir, name)); !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return fmt.Errorf("--data: %s is not a Strandline data directory", dir)
}

// exportReader returns a reader that divides large selections of r even if it has HA pairs, which changes their order.
func exportReader(r model.Reader) model.Reader {
	stored := func(ctx context.Context, reqs []*model.SelectRequest, _ model.SelectFunc) ([]*model.Stream, error) {
		return model.SelectStored(ctx, r, reqs)
	}
	return model.Wrap(r, model.Middleware{Select: stored})
}
