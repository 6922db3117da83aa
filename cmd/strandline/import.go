package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/filedata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/s3"
	"github.com/strandline-db/strandline/server/ingest"
)

// importFlags are the flags of the import command.
type importFlags struct {
	migrate.ImportOptions
	bucket bucketFlags
}

func newImport() *cobra.Command {
	f := importFlags{ImportOptions: migrate.ImportOptions{Destination: &client.Client{}, From: &client.Client{}}}
	cmd := &cobra.Command{
		Use:   "import {FILE | DIR | s3://BUCKET/PREFIX | --from URL}",
		Short: "Import samples into a running server from a file, a Prometheus data directory, a bucket or another server",
		Long: `Import samples into a running server. The source is one of:

  - a file of CSV, InfluxDB line protocol (including influx_inspect export), JSON lines, OpenMetrics or
    Prometheus text; - reads standard input
  - a Prometheus data directory or snapshot
  - the bucket of Thanos or Mimir, or a directory with its blocks; see "strandline manual migration"
  - another server, read through remote read or the VictoriaMetrics export API

Data read from a server is verified against that server's own counts. The exit status is 1 if anything was
rejected, corrupt or missing, or if samples of a file overwrite each other. An interrupted import from a
directory, a server, or a CSV or line protocol file resumes where it stopped. Repeating an import stores
nothing twice, except lines without a timestamp, which get the time of each import.

By default, an import from a directory, a server or JSON lines skips the periods in which the destination has
its own samples of a series, and follows the destination's labels. See "strandline manual migration".

--dry-run reads the whole source, or the newest blocks of a bucket, and compares the data with --server. If it
cannot read from that server, it prints a note and describes only the source.`,
		Example: `  strandline import /var/lib/prometheus
  strandline import s3://thanos --replica-label replica
  strandline import --from http://victoria:8428 --relabel rules.yml --dry-run
  strandline import readings.csv --timezone Europe/Berlin --dry-run
  strandline import --from http://prometheus:9090 --match '{job="node"}' --start 2025-01-01T00:00:00Z`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, args) },
	}
	fl := cmd.Flags()
	formatFlag(fl, &f.Format, "", "input format: "+migrate.ImportFormats+" (default: detected)")
	addClientFlags(cmd, fl, "URL of the destination server", f.Destination, f.From)
	fl.StringVar(&f.ReadTokenFile, "read-token-file", "", "file that contains a bearer token for reading from --server, to check for overlaps and to resume (default: the credentials for writing)")
	fl.Var((*serverURL)(&f.From.URL), "from", "URL of a Prometheus, VictoriaMetrics or Strandline server to import from; may contain user:password@")
	fl.StringVar(&f.From.TokenFile, "from-token-file", "", "file that contains a bearer token for --from")
	fl.Var((*headerFlag)(&f.From.Header), "from-header", `HTTP header to send to --from, such as "X-Scope-OrgID: team-a"; can be repeated`)
	fl.StringVar(&f.Match, "match", "", "series selector, for a directory, a bucket or --from (default: all series)")
	fl.StringVar(&f.Start, "start", "", "start time for a directory, a bucket or --from, as RFC 3339 or Unix seconds (default: the oldest sample)")
	fl.StringVar(&f.End, "end", "", "end time for a directory, a bucket or --from, as RFC 3339 or Unix seconds (default: the newest sample)")
	fl.StringToStringVar(&f.Labels, "label", nil, "name=value label to add to the series from a directory, a bucket, CSV or line protocol that lack it")
	fl.BoolVar(&f.BlockLabels, "block-labels", false, "add the Thanos external labels from each block's meta.json (default: true, except in a directory with a WAL)")
	fl.BoolVar(&f.Strict, "strict", false, "stop at corrupt data in a directory or bucket, or at an invalid line of CSV or line protocol, instead of skipping it")
	fl.BoolVar(&f.Restart, "restart", false, "import everything again instead of resuming an interrupted import")
	f.addPipelineFlags(fl)
	f.addFileFlags(fl)
	f.addBucketFlags(fl)
	return cmd
}

func (f *importFlags) addPipelineFlags(fl *pflag.FlagSet) {
	fl.BoolVar(&f.DryRun, "dry-run", false, "read the source and print its time ranges and labels, and its overlaps and label conflicts with --server, without storing anything")
	fl.StringVar(&f.RelabelFile, "relabel", "", "YAML file with a list of Prometheus relabeling rules that are applied to the imported series")
	fl.Var((*keyword)(&f.Overlap), "overlap", "what to do with samples from periods in which the destination has its own samples of the series: skip or keep (default: skip, but keep for files other than JSON lines)")
	fl.Var((*keyword)(&f.LeFormat), "le-format", `format of the labels le and quantile: float converts "1" to "1.0" as scraping does, keep converts nothing, and auto follows the destination (default: auto, but keep for files other than JSON lines)`)
	fl.Var((*keyword)(&f.ExternalLabels), "external-labels", "whether to store the external labels of the --from server or of Thanos blocks in the series: keep, drop, or auto to compare with the destination (default: auto)")
}

func (f *importFlags) addFileFlags(fl *pflag.FlagSet) {
	fl.StringVar(&f.Encoding, "encoding", "", "encoding of a file that is not UTF-8 or UTF-16, such as windows-1252")
	fl.StringVar(&f.File.Precision, "precision", "", "unit of the timestamps in line protocol or CSV: ns, us, ms, s, m, h, or in CSV also serial (a spreadsheet's day numbers) or filetime (Windows) (default: detected)")
	fl.StringVar(&f.File.Delimiter, "delimiter", "", `CSV: cell delimiter: comma, semicolon, tab or "|" (default: detected)`)
	fl.StringVar(&f.File.Decimal, "decimal", "", "CSV: decimal separator: point or comma (default: detected)")
	fl.IntVar(&f.File.HeaderLine, "header-line", 0, "CSV: number of the line with the column names (default: detected)")
	fl.StringVar(&f.File.Timezone, "timezone", "", "CSV: time zone of dates without an offset, such as Europe/Berlin, UTC, +01:00 or local")
	fl.StringVar(&f.File.DateOrder, "date-order", "", "CSV: order of day, month and year in dates such as 03/04/2026: dmy, mdy or ymd (default: detected)")
	fl.StringVar(&f.File.TimeFormat, "time-format", "", `CSV: notation of the times as in strptime, such as "%d.%m.%Y %H%M%S"; two time columns are joined with a space (default: detected)`)
	fl.StringVar(&f.File.RepeatedHour, "repeated-hour", "", "CSV: meaning of local times that occur twice when clocks are set back: earlier or later (default: inferred from the row order)")
	fl.StringVar(&f.File.Metric, "metric", "", "CSV: metric name, or its prefix if there are several value columns (default: from the header or the metric column)")
	fl.StringVar(&f.File.MetricColumn, "metric-column", "", "CSV: name or number of the column with the metric name (default: detected)")
	fl.StringSliceVar(&f.File.TimeColumns, "time-column", nil, "CSV: name or number of the time column, or DATE,TIME for two columns (default: detected)")
	fl.StringSliceVar(&f.File.LabelColumns, "label-columns", nil, "CSV: names or numbers of columns that hold labels; other columns are still detected")
	fl.StringSliceVar(&f.File.ValueColumns, "value-columns", nil, "CSV: names or numbers of columns that hold values; other columns are still detected")
	fl.StringSliceVar(&f.File.IgnoreColumns, "ignore-columns", nil, "CSV: names or numbers of columns to skip")
	fl.StringSliceVar(&f.File.MissingValues, "missing-values", nil, "CSV: additional values that mark a missing sample, such as -999")
}

func (f *importFlags) addBucketFlags(fl *pflag.FlagSet) {
	f.bucket.addConnection(fl)
	fl.StringSliceVar(&f.ReplicaLabels, "replica-label", nil, "Thanos or Mimir: label that distinguishes replicas, which are deduplicated; "+
		`can be repeated, and "" selects none (default: prometheus_replica and other conventional external labels)`)
	fl.StringSliceVar(&f.Tenants, "tenant", nil, "Mimir: tenant to import; can be repeated (default: all tenants)")
	fl.StringVar(&f.TenantLabel, "tenant-label", "", "Mimir: label in which to store the tenant; required to import several tenants")
}

func (f *importFlags) run(cmd *cobra.Command, args []string) error {
	if (len(args) == 0) == (f.From.URL == "") {
		return errors.New("specify exactly one source: a file, a directory, a bucket, or a server with --from")
	}
	if len(args) > 0 {
		f.Source = args[0]
	}
	given := cmd.Flags()
	source := f.SourceType()
	if err := f.checkFlags(given, source); err != nil {
		return err
	}
	f.CheckFormat = func(format ingest.Format) error {
		return onlyFlags(given, "a file in the "+string(format)+" format", fileFlagNames(format))
	}
	f.AssumeCSV = slices.ContainsFunc(csvFlagNames(), given.Changed)
	f.S3 = f.bucket.s3
	f.OmitBlockLabels = given.Changed("block-labels") && !f.BlockLabels
	if given.Changed("replica-label") {
		f.ReplicaLabels = append([]string{}, f.ReplicaLabels...) // Nil would select the defaults.
	}
	if source == migrate.FromBucket {
		stop := cancelOnSignal(cmd)
		defer stop()
	}
	return migrate.Import(cmd.Context(), consoleOf(cmd), &f.ImportOptions)
}

// checkFlags rejects flags that would have no effect on the source. The flags for a file are checked when its format is known.
func (f *importFlags) checkFlags(given *pflag.FlagSet, source migrate.SourceType) error {
	switch source {
	case migrate.FromServer:
		return onlyFlags(given, "a server", []string{"from", "from-token-file", "from-header", "external-labels", "match", "start", "end", "restart"})
	case migrate.FromBucket:
		return checkBucketFlags(given, f.Source)
	case migrate.FromDirectory:
		return onlyFlags(given, "a directory", []string{"format", "match", "start", "end", "label", "block-labels", "strict", "restart"})
	}
	return nil
}

// checkBucketFlags rejects the flags that would have no effect on a bucket.
func checkBucketFlags(given *pflag.FlagSet, name string) error {
	allowed := []string{"match", "start", "end", "label", "block-labels", "external-labels", "replica-label", "tenant", "tenant-label", "strict", "restart"}
	if s3.IsURL(name) {
		return onlyFlags(given, "a bucket", append(allowed, "endpoint", "region", "addressing-style", "instance-credentials"))
	}
	return onlyFlags(given, "a directory of Thanos or Mimir blocks", append(allowed, "format"))
}

// onlyFlags returns an error if a flag is set that is neither allowed nor shared by all sources.
func onlyFlags(given *pflag.FlagSet, source string, allowed []string) (err error) {
	given.Visit(func(flag *pflag.Flag) {
		if !slices.Contains(allowed, flag.Name) && !slices.Contains(sharedImportFlags(), flag.Name) && flag.Value.String() != "" {
			err = fmt.Errorf("--%s does not apply to %s: see strandline help import", flag.Name, source)
		}
	})
	return err
}

// sharedImportFlags returns the flags that apply to every source.
func sharedImportFlags() []string {
	return []string{"server", "token-file", "read-token-file", "response-timeout", "dry-run", "relabel", "overlap", "le-format"}
}

// fileFlagNames returns the flags that apply to a file of the given format.
func fileFlagNames(format ingest.Format) []string {
	names := []string{"format", "encoding"}
	if format == filedata.CSV || format == ingest.LineProtocol {
		names = append(names, "precision", "label", "strict", "restart")
	}
	if format == filedata.CSV {
		names = append(names, csvFlagNames()...)
	}
	return names
}

func csvFlagNames() []string {
	return []string{"delimiter", "decimal", "header-line", "timezone", "date-order", "time-format", "repeated-hour",
		"metric", "metric-column", "time-column", "label-columns", "value-columns", "ignore-columns", "missing-values"}
}

// cancelOnSignal makes the first signal cancel the context of a command, so that it can remove its temporary files.
// A second signal ends the process. The caller must call stop.
func cancelOnSignal(cmd *cobra.Command) (stop func()) {
	ctx, cancel := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, cancel)
	cmd.SetContext(ctx)
	return cancel
}
