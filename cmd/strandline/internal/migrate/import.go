package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/dustin/go-humanize/english"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/forward"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/filedata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/importplan"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/promdata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/remotedata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/s3"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/server/ingest"
)

const (
	// formatTSDB is the format of a Prometheus data directory.
	formatTSDB = "prometheus-tsdb"
	// ImportFormats are the values of --format.
	ImportFormats = "csv, influx, jsonl, openmetrics, prometheus or " + formatTSDB
)

// ImportOptions are the arguments and flags of the import command.
type ImportOptions struct {
	Destination   *client.Client
	ReadTokenFile string // for reading from Destination; default: its own credentials

	Source string         // a file, a directory or a bucket; "-" is Console.In
	From   *client.Client // replaces Source if it has a URL
	Format string         // default: detected
	Selection
	Labels map[string]string // are added to the series that lack them
	// BlockLabels adds the external labels of blocks in a data directory, and OmitBlockLabels omits those in a bucket.
	BlockLabels, OmitBlockLabels bool
	Strict, Restart, DryRun      bool

	RelabelFile                       string
	Overlap, LeFormat, ExternalLabels string // empty selects the default for the source

	File     filedata.Options
	Encoding string
	// AssumeCSV selects CSV if the format of a file is not detected, for example because of its delimiter.
	AssumeCSV bool
	// CheckFormat can reject a file when its format is known.
	CheckFormat func(ingest.Format) error

	S3            s3.Options
	ReplicaLabels []string // nil selects the defaults
	Tenants       []string
	TenantLabel   string
}

// SourceType is the type of the source of an import.
type SourceType int

// The types of sources.
const (
	FromFile SourceType = iota
	FromServer
	FromDirectory // of Prometheus
	FromBucket    // an object store, or a directory with the blocks of Thanos or Mimir
)

// SourceType inspects the source. A directory with a WAL is read as Prometheus reads it, even if it also has blocks of
// Thanos or Mimir.
func (o *ImportOptions) SourceType() SourceType {
	if o.From.URL != "" {
		return FromServer
	}
	if s3.IsURL(o.Source) {
		return FromBucket
	}
	info, err := os.Stat(o.Source)
	isDirectory := o.Format == formatTSDB || o.Format == "" && err == nil && info.IsDir()
	switch {
	case !isDirectory:
		return FromFile
	case !hasWAL(o.Source) && bucketdata.HasBlocks(o.Source):
		return FromBucket
	}
	return FromDirectory
}

// importer is the state of one import.
type importer struct {
	*ImportOptions
	console Console
	sender  *transfer.Sender
	reader  *client.Client // reads from the destination
	// serverConfig returns the destination's settings as YAML. It requests them only once.
	serverConfig func() ([]byte, error)

	rules     []*relabel.Config
	rulesText []byte
	existing  *importplan.Destination // nil if the destination is not read
	filter    *importplan.Pipeline    // nil until openPipeline
	preview   importPreview           // the plan, how a file was read, and the result of a dry run
	notes     []string
	// knowsRelabeling is set if the check for overwritten samples applies the server's relabeling rules.
	knowsRelabeling bool

	limit    *forward.ImportLimit // nil until awaitForwarding
	began    int64                // the destination's time in the first limit
	waitNote sync.Once
}

// Import imports a source into a server, or describes it in a dry run.
func Import(ctx context.Context, console Console, o *ImportOptions) error {
	m := &importer{ImportOptions: o, console: console, reader: o.Destination}
	if o.ReadTokenFile != "" {
		m.reader = o.Destination.Derive(o.Destination.URL, o.ReadTokenFile)
	}
	m.serverConfig = sync.OnceValues(func() ([]byte, error) {
		var status struct{ YAML string }
		err := m.reader.Get(ctx, "/api/v1/status/config", nil, &status)
		return []byte(status.YAML), err
	})
	if err := m.load(); err != nil {
		return err
	}
	s := transfer.NewSender(ctx, transfer.Options{Client: o.Destination, History: true})
	defer s.Close()
	m.sender = s
	name := o.Source
	var notes []string
	var err error
	switch o.SourceType() {
	case FromServer:
		name = client.Redact(o.From.URL)
		err = m.importServer(ctx, s, name)
	case FromBucket:
		name = client.Redact(o.Source)
		notes, err = m.importBucket(ctx, s, o.Source)
	case FromDirectory:
		err = m.importDirectory(ctx, s, name)
	case FromFile:
		notes, err = m.importFile(ctx, s, name)
	}
	return m.report(ctx, s, name, notes, err)
}

// report prints the notes and the result of an import that has ended with err, and returns all of its errors.
func (m *importer) report(ctx context.Context, s *transfer.Sender, name string, notes []string, err error) error {
	failed := err != nil && !transfer.IsPartial(err)
	omitted := 0
	if m.filter != nil && !failed {
		m.reportFindings(ctx)
		omitted = m.filter.Omitted()
	}
	notes = append(notes, m.notes...)
	if !m.DryRun {
		_ = m.preview.writeInterpretation(m.console.Err) // A failure of standard error cannot be reported.
	}
	if n := s.Dropped(); n > 0 {
		notes = append(notes, fmt.Sprintf("%s dropped by the server's write-relabel-configs or drops", english.Plural(n, "sample was", "samples were")))
	}
	if n := s.Skipped(); n > 0 {
		omitted += n
		notes = append(notes, fmt.Sprintf("the server skipped %s from periods in which it has its own samples of the series; --overlap=keep stores them too",
			english.Plural(n, "sample", "")))
	}
	var merged error
	if n := s.Merged(); n > 0 {
		text := fmt.Sprintf("%s merged into another series by the server's write-relabel-configs or drops", english.Plural(n, "sample was", "samples were"))
		if m.knowsRelabeling {
			notes = append(notes, text+" (see `strandline manual cardinality`)")
		} else {
			merged = fmt.Errorf("%s, and may have overwritten others: keep a label that distinguishes the series (see `strandline manual cardinality`)", text)
		}
	}
	if n := s.Replaced(); n > 0 {
		notes = append(notes, fmt.Sprintf("%s replaced estimates in downsampled data, as retries do; if they are new, counts and sums are too low "+
			"until you import all samples of those half hours again (see `strandline manual retention`)", english.Plural(n, "sample", "")))
	}
	if s.Stored()+s.Dropped()+omitted+m.preview.samples == 0 && err == nil && s.Refusals() == nil {
		notes = append(notes, "found no samples to import in "+name)
	}
	for _, note := range notes {
		fmt.Fprintln(m.console.Err, "note:", note)
	}
	switch {
	case failed && m.DryRun:
		return fmt.Errorf("%s: %w", name, err)
	case failed:
		return errors.Join(fmt.Errorf("%s: after %s: %w", name, english.Plural(s.Stored(), "sample", ""), err), s.Refusals())
	case m.DryRun:
		return errors.Join(m.preview.write(m.console.Out), err)
	}
	if unconfirmed := s.Confirm(); unconfirmed != nil {
		return errors.Join(fmt.Errorf("sent %s, but %w", english.Plural(s.Stored(), "sample", ""), unconfirmed), s.Refusals(), err)
	}
	_, werr := fmt.Fprintf(m.console.Out, "%s stored\n", english.Plural(s.Stored(), "sample", ""))
	return errors.Join(werr, s.Refusals(), err, merged)
}

// importDirectory sends the data directory of a Prometheus server.
func (m *importer) importDirectory(ctx context.Context, s *transfer.Sender, dir string) error {
	match, minT, maxT, err := m.Selection.Parse()
	if err != nil {
		return err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	folder, err := promdata.Open(dir, &promdata.Options{Match: match, MinT: minT, MaxT: maxT, Labels: labels.FromMap(m.Labels), BlockLabels: m.BlockLabels})
	if errors.Is(err, promdata.ErrInUse) {
		return fmt.Errorf("%w: use --from URL, import a snapshot (curl -X POST URL/api/v1/admin/tsdb/snapshot), or stop Prometheus first", err)
	} else if err != nil {
		return err
	}
	defer folder.Close()
	if err := folder.Faults(); err != nil && m.Strict {
		return err
	}
	m.warnOfBucketBlocks(dir)
	err = m.transfer(ctx, s, dir, folder.Parts())
	if err != nil && !transfer.IsPartial(err) {
		return err
	}
	return errors.Join(folder.Faults(), err)
}

// importServer sends the samples of another server.
func (m *importer) importServer(ctx context.Context, s *transfer.Sender, name string) error {
	match, minT, maxT, err := m.Selection.Parse()
	if err != nil {
		return err
	}
	end, err := m.awaitForwarding(ctx, maxT)
	if err != nil {
		return err
	}
	if end < maxT {
		m.notes = append(m.notes, fmt.Sprintf("samples after %s are not imported, because the server would forward them with remote write; "+
			"if the source has any, import again later", previewTime(end)))
	}
	from, err := remotedata.Open(ctx, &remotedata.Options{Client: m.From, Match: match, MinT: minT, MaxT: end})
	if err != nil {
		return err
	}
	if err := m.openPipeline(ctx, sourceDatabase); err != nil {
		return err
	}
	dropped, err := m.externalLabelsToDrop(ctx, from)
	if err != nil {
		return err
	}
	from.DropExternalLabels(dropped)
	err = m.transfer(ctx, s, fmt.Sprint(name, dropped), from.Parts())
	for _, note := range from.Notes() {
		fmt.Fprintln(m.console.Err, "note:", note)
	}
	return err
}

// transfer prints the plan and sends the parts of a source through the pipeline, or describes them in a dry run.
// It resumes an interrupted import with the same source and flags.
func (m *importer) transfer(ctx context.Context, s *transfer.Sender, source string, parts []transfer.Part) error {
	if err := m.openPipeline(ctx, sourceDatabase); err != nil {
		return err
	}
	if err := m.printPlan(); err != nil {
		return err
	}
	var total int64
	for _, p := range parts {
		total += p.Size
	}
	if m.DryRun {
		return m.previewParts(ctx, parts, total)
	}
	_, _, maxT, err := m.Selection.Parse()
	if err != nil {
		return err
	}
	if _, err := m.awaitForwarding(ctx, maxT); err != nil {
		return err
	}
	state, err := m.state(ctx, source)
	if err != nil {
		return err
	}
	done, end := m.console.PartsProgress(total, s.Stored)
	defer end()
	var corrupt []error
	r := transfer.Run{Sender: s, Filter: m.filter, State: state, Strict: m.Strict, Done: done, Damage: func(err error) { corrupt = append(corrupt, err) }}
	if err := r.Do(ctx, parts); err != nil && state.Len() > 0 {
		return fmt.Errorf("%w\nrun the same command again to resume", err)
	} else if err != nil {
		return err
	}
	// A corrupt index affects all parts that read it.
	return errors.Join(slices.CompactFunc(corrupt, func(a, b error) bool { return a.Error() == b.Error() })...)
}

// state returns the progress of an earlier run of the same command. The progress is discarded if the
// server does not have the last sample that was sent, for example because its data was removed.
func (m *importer) state(ctx context.Context, source string) (*transfer.State, error) {
	source += client.FormatHeader(m.From.Header) // A header can select the tenant.
	state, err := transfer.OpenState(statePath(source, m.Destination.URL, m.Match, m.Start, m.End, fmt.Sprint(m.Labels, m.BlockLabels), m.pipelineID()))
	if err != nil || state.Len() == 0 {
		return state, err
	}
	if m.Restart || !m.has(ctx, state.Last()) {
		return state, state.Forget()
	}
	fmt.Fprintf(m.console.Err, "note: resuming: %d parts are already imported; --restart imports everything again\n", state.Len())
	return state, nil
}
