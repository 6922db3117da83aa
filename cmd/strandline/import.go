package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/dustin/go-humanize/english"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/promdata"
	"github.com/strandline-db/strandline/cmd/strandline/remotedata"
	"github.com/strandline-db/strandline/cmd/strandline/transfer"
)

const (
	// formatTSDB is the format of a Prometheus data directory.
	formatTSDB = "prometheus-tsdb"
	// importFormats are the values of --format.
	importFormats = "csv, influx, jsonl, openmetrics, prometheus or " + formatTSDB
)

// importFlags are the flags of the import command.
type importFlags struct {
	client.Client
	importPipeline
	format                   string
	readToken                string
	from                     client.Client
	readClient               *client.Client
	match, start, end        string
	labels                   map[string]string
	blockLabels, strict, all bool
	file                     fileFlags
	bucket                   bucketImportFlags
	preview                  importPreview // the plan, how a file was read, and the result of a dry run
}

func newImport() *cobra.Command {
	var f importFlags
	cmd := &cobra.Command{
		Use:   "import {FILE | DIR | s3://BUCKET/PREFIX | --from URL}",
		Short: "Import samples into a running server from a file, a Prometheus data directory, a bucket or another server",
		Long: `Import samples into a running server. The source is one of:

  - a file of CSV, InfluxDB line protocol (including influx_inspect export), JSON lines, OpenMetrics or
    Prometheus text; - reads standard input
  - a Prometheus data directory or snapshot
  - the bucket of Thanos or Mimir, or a directory with its blocks; see "strandline manual thanos-mimir"
  - another server, read through remote read or the VictoriaMetrics export API

Data read from a server is verified against that server's own counts. The exit status is 1 if anything was
rejected, corrupt or missing, or if samples of a file overwrite each other. An interrupted import from a
directory, a server, or a CSV or line protocol file resumes where it stopped. Repeating an import stores
nothing twice, except lines without a timestamp, which get the time of each import.

By default, an import from a directory, a server or JSON lines skips the periods in which the destination has
its own samples of a series, and follows the destination's labels. See "strandline manual import".

--dry-run reads the whole source, or the newest blocks of a bucket, and compares the data with --server. If it
cannot read from that server, it prints a note and describes only the source.`,
		Example: `  strandline import /var/lib/prometheus
  strandline import s3://thanos --replica-label prometheus_replica
  strandline import --from http://victoria:8428 --relabel rules.yml --dry-run
  strandline import readings.csv --timezone Europe/Berlin --dry-run
  strandline import --from http://prometheus:9090 --match '{job="node"}' --start 2025-01-01T00:00:00Z`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, args) },
	}
	fl := cmd.Flags()
	formatFlag(fl, &f.format, "", "input format: "+importFormats+" (default: detected)")
	addClientFlags(cmd, fl, "URL of the destination server", &f.Client, &f.from)
	fl.StringVar(&f.readToken, "read-token-file", "", "file that contains a bearer token for reading from --server, to check for overlaps and to resume (default: the credentials for writing)")
	fl.Var((*serverURL)(&f.from.URL), "from", "URL of a Prometheus, VictoriaMetrics or Strandline server to import from; may contain user:password@")
	fl.StringVar(&f.from.TokenFile, "from-token-file", "", "file that contains a bearer token for --from")
	fl.Var((*headerFlag)(&f.from.Header), "from-header", `HTTP header to send to --from, such as "X-Scope-OrgID: team-a"; can be repeated`)
	fl.StringVar(&f.match, "match", "", "series selector, for a directory, a bucket or --from (default: all series)")
	fl.StringVar(&f.start, "start", "", "start time for a directory, a bucket or --from, as RFC 3339 or Unix seconds (default: the oldest sample)")
	fl.StringVar(&f.end, "end", "", "end time for a directory, a bucket or --from, as RFC 3339 or Unix seconds (default: the newest sample)")
	fl.StringToStringVar(&f.labels, "label", nil, "name=value label to add to the series from a directory, a bucket, CSV or line protocol that lack it")
	fl.BoolVar(&f.blockLabels, "block-labels", false, "add the Thanos external labels from each block's meta.json (default: true, except in a directory with a WAL)")
	fl.BoolVar(&f.strict, "strict", false, "stop at corrupt data in a directory or bucket, or at an invalid line of CSV or line protocol, instead of skipping it")
	fl.BoolVar(&f.all, "restart", false, "import everything again instead of resuming an interrupted import")
	f.importPipeline.register(fl)
	f.file.register(fl)
	f.bucket.register(fl)
	return cmd
}

func (f *importFlags) run(cmd *cobra.Command, args []string) error {
	if (len(args) == 0) == (f.from.URL == "") {
		return errors.New("specify exactly one source: a file, a directory, a bucket, or a server with --from")
	}
	if err := f.checkFlags(cmd.Flags(), args); err != nil {
		return err
	}
	if err := f.load(); err != nil {
		return err
	}
	if f.from.URL == "" && f.isBucket(args[0]) {
		stop := cancelOnSignal(cmd) // This must precede the sender, which can retry a request for a long time.
		defer stop()
	}
	s := transfer.NewSender(cmd.Context(), transfer.Options{Client: &f.Client, History: true})
	defer s.Close()
	var name string
	var notes []string
	var err error
	switch {
	case f.from.URL != "":
		name = client.Redact(f.from.URL)
		err = f.importServer(cmd, s, name)
	case f.isBucket(args[0]):
		name = client.Redact(args[0])
		notes, err = f.importBucket(cmd, s, args[0])
	case f.isFolder(args[0]):
		name = args[0]
		err = f.importFolder(cmd, s, name)
	default:
		name = args[0]
		notes, err = f.importFile(cmd, s, name)
	}
	failed := err != nil && !transfer.IsPartial(err)
	omitted := 0
	if f.filter != nil && !failed {
		f.reportFindings(cmd.Context())
		omitted = f.filter.Omitted()
	}
	notes = append(notes, f.notes...)
	if !f.dryRun {
		_ = f.preview.writeInterpretation(cmd.ErrOrStderr()) // A failure of standard error cannot be reported.
	}
	if n := s.Dropped(); n > 0 {
		notes = append(notes, fmt.Sprintf("%s dropped by the server's write-relabel-configs or drops", english.Plural(n, "sample was", "samples were")))
	}
	var merged error
	if n := s.Merged(); n > 0 {
		text := fmt.Sprintf("%s merged into another series by the server's write-relabel-configs or drops", english.Plural(n, "sample was", "samples were"))
		if f.file.knowsRelabeling {
			notes = append(notes, text+" (see `strandline manual relabeling`)")
		} else {
			merged = fmt.Errorf("%s, and may have overwritten others: keep a label that distinguishes the series (see `strandline manual relabeling`)", text)
		}
	}
	if n := s.Replaced(); n > 0 {
		notes = append(notes, fmt.Sprintf("%s replaced estimates in downsampled data, as retries do; if they are new, counts and sums are too low "+
			"until you import all samples of those half hours again (see `strandline manual downsampling`)", english.Plural(n, "sample", "")))
	}
	if s.Stored()+s.Dropped()+omitted+f.preview.samples == 0 && err == nil && s.Refusals() == nil {
		notes = append(notes, "found no samples to import in "+name)
	}
	for _, note := range notes {
		fmt.Fprintln(cmd.ErrOrStderr(), "note:", note)
	}
	switch {
	case failed && f.dryRun:
		return fmt.Errorf("%s: %w", name, err)
	case failed:
		return errors.Join(fmt.Errorf("%s: after %s: %w", name, english.Plural(s.Stored(), "sample", ""), err), s.Refusals())
	case f.dryRun:
		return errors.Join(f.preview.write(cmd.OutOrStdout()), err)
	}
	if unconfirmed := s.Confirm(); unconfirmed != nil {
		return errors.Join(fmt.Errorf("sent %s, but %w", english.Plural(s.Stored(), "sample", ""), unconfirmed), s.Refusals(), err)
	}
	_, werr := fmt.Fprintf(cmd.OutOrStdout(), "%s stored\n", english.Plural(s.Stored(), "sample", ""))
	return errors.Join(werr, s.Refusals(), err, merged)
}

// reader returns the client for the requests that read from the destination.
func (f *importFlags) reader() *client.Client {
	if f.readToken == "" {
		return &f.Client
	}
	if f.readClient == nil {
		f.readClient = f.Derive(f.URL, f.readToken)
	}
	return f.readClient
}

// checkFlags rejects flags that would have no effect on a server or a directory. The flags for a file
// are checked when its format is known.
func (f *importFlags) checkFlags(given *pflag.FlagSet, args []string) error {
	switch {
	case f.from.URL != "":
		return onlyFlags(given, "a server", []string{"from", "from-token-file", "from-header", "external-labels", "match", "start", "end", "restart"})
	case f.isBucket(args[0]):
		return checkBucketFlags(given, args[0])
	case f.isFolder(args[0]):
		return onlyFlags(given, "a directory", []string{"format", "match", "start", "end", "label", "block-labels", "strict", "restart"})
	}
	return nil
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

// isFolder reports whether the name is that of a Prometheus' data folder.
func (f *importFlags) isFolder(name string) bool {
	st, err := os.Stat(name)
	return f.format == formatTSDB || f.format == "" && err == nil && st.IsDir()
}

// selection parses --match, --start and --end.
func (f *importFlags) selection() (match []*labels.Matcher, minT, maxT int64, err error) {
	return parseSelection(f.match, f.start, f.end)
}

// importFolder sends the data of a Prometheus.
func (f *importFlags) importFolder(cmd *cobra.Command, s *transfer.Sender, dir string) error {
	match, minT, maxT, err := f.selection()
	if err != nil {
		return err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	folder, err := promdata.Open(dir, &promdata.Options{Match: match, MinT: minT, MaxT: maxT, Labels: labels.FromMap(f.labels), BlockLabels: f.blockLabels})
	if errors.Is(err, promdata.ErrInUse) {
		return fmt.Errorf("%w: use --from URL, import a snapshot (curl -X POST URL/api/v1/admin/tsdb/snapshot), or stop Prometheus first", err)
	} else if err != nil {
		return err
	}
	defer folder.Close()
	if err := folder.Faults(); err != nil && f.strict {
		return err
	}
	f.warnOfBucketBlocks(dir)
	err = f.transfer(cmd, s, dir, folder.Parts())
	if err != nil && !transfer.IsPartial(err) {
		return err
	}
	return errors.Join(folder.Faults(), err)
}

// importServer sends what another server has.
func (f *importFlags) importServer(cmd *cobra.Command, s *transfer.Sender, name string) error {
	match, minT, maxT, err := f.selection()
	if err != nil {
		return err
	}
	from, err := remotedata.Open(cmd.Context(), &remotedata.Options{Client: &f.from, Match: match, MinT: minT, MaxT: maxT})
	if err != nil {
		return err
	}
	if err := f.openPipeline(cmd.Context(), sourceDatabase); err != nil {
		return err
	}
	dropped, err := f.externalLabelsToDrop(cmd.Context(), from)
	if err != nil {
		return err
	}
	from.DropExternalLabels(dropped)
	err = f.transfer(cmd, s, fmt.Sprint(name, dropped), from.Parts())
	for _, note := range from.Notes() {
		fmt.Fprintln(cmd.ErrOrStderr(), "note:", note)
	}
	return err
}

// transfer prints the plan and sends the parts of a source through the pipeline, or describes them in a dry run.
// It resumes an interrupted import with the same source and flags.
func (f *importFlags) transfer(cmd *cobra.Command, s *transfer.Sender, source string, parts []transfer.Part) error {
	if err := f.openPipeline(cmd.Context(), sourceDatabase); err != nil {
		return err
	}
	if err := f.printPlan(cmd); err != nil {
		return err
	}
	var total int64
	for _, p := range parts {
		total += p.Size
	}
	if f.dryRun {
		return f.previewParts(cmd, parts, total)
	}
	state, err := f.state(cmd, source)
	if err != nil {
		return err
	}
	done, end := progressOfParts(total, s.Stored, cmd.ErrOrStderr())
	defer end()
	var corrupt []error
	r := transfer.Run{Sender: s, Filter: f.filter, State: state, Strict: f.strict, Done: done, Damage: func(err error) { corrupt = append(corrupt, err) }}
	if err := r.Do(cmd.Context(), parts); err != nil && state.Len() > 0 {
		return fmt.Errorf("%w\nrun the same command again to resume", err)
	} else if err != nil {
		return err
	}
	// A corrupt index affects all parts that read it.
	return errors.Join(slices.CompactFunc(corrupt, func(a, b error) bool { return a.Error() == b.Error() })...)
}

// state returns the progress of an earlier run of the same command. The progress is discarded if the
// server does not have the last sample that was sent, for example because its data was removed.
func (f *importFlags) state(cmd *cobra.Command, source string) (*transfer.State, error) {
	source += (*headerFlag)(&f.from.Header).String() // A header can select the tenant.
	state, err := transfer.OpenState(statePath(source, f.URL, f.match, f.start, f.end, fmt.Sprint(f.labels, f.blockLabels), f.importPipeline.id()))
	if err != nil || state.Len() == 0 {
		return state, err
	}
	if f.all || !f.has(cmd.Context(), state.Last()) {
		return state, state.Forget()
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "note: resuming: %d parts are already imported; --restart imports everything again\n", state.Len())
	return state, nil
}
