package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/filedata"
	"github.com/strandline-db/strandline/cmd/strandline/transfer"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/shard/model"
)

// fileFlags are the flags of the import command that apply only to files.
type fileFlags struct {
	filedata.Options
	encoding string
	// knowsRelabeling is set if the check for overwritten samples applies the server's relabeling rules.
	knowsRelabeling bool
}

func (f *fileFlags) register(fl *pflag.FlagSet) {
	fl.StringVar(&f.encoding, "encoding", "", "encoding of a file that is not UTF-8 or UTF-16, such as windows-1252")
	fl.StringVar(&f.Precision, "precision", "", "unit of the timestamps in line protocol or CSV: ns, us, ms, s, m, h, or in CSV also serial (a spreadsheet's day numbers) or filetime (Windows) (default: detected)")
	fl.StringVar(&f.Delimiter, "delimiter", "", `CSV: cell delimiter: comma, semicolon, tab or "|" (default: detected)`)
	fl.StringVar(&f.Decimal, "decimal", "", "CSV: decimal separator: point or comma (default: detected)")
	fl.IntVar(&f.HeaderLine, "header-line", 0, "CSV: number of the line with the column names (default: detected)")
	fl.StringVar(&f.Timezone, "timezone", "", "CSV: time zone of dates without an offset, such as Europe/Berlin, UTC, +01:00 or local")
	fl.StringVar(&f.DateOrder, "date-order", "", "CSV: order of day, month and year in dates such as 03/04/2026: dmy, mdy or ymd (default: detected)")
	fl.StringVar(&f.TimeFormat, "time-format", "", `CSV: notation of the times as in strptime, such as "%d.%m.%Y %H%M%S"; two time columns are joined with a space (default: detected)`)
	fl.StringVar(&f.RepeatedHour, "repeated-hour", "", "CSV: meaning of local times that occur twice when clocks are set back: earlier or later (default: inferred from the row order)")
	fl.StringVar(&f.Metric, "metric", "", "CSV: metric name, or its prefix if there are several value columns (default: from the header or the metric column)")
	fl.StringVar(&f.MetricColumn, "metric-column", "", "CSV: name or number of the column with the metric name (default: detected)")
	fl.StringSliceVar(&f.TimeColumns, "time-column", nil, "CSV: name or number of the time column, or DATE,TIME for two columns (default: detected)")
	fl.StringSliceVar(&f.LabelColumns, "label-columns", nil, "CSV: names or numbers of columns that hold labels; other columns are still detected")
	fl.StringSliceVar(&f.ValueColumns, "value-columns", nil, "CSV: names or numbers of columns that hold values; other columns are still detected")
	fl.StringSliceVar(&f.IgnoreColumns, "ignore-columns", nil, "CSV: names or numbers of columns to skip")
	fl.StringSliceVar(&f.MissingValues, "missing-values", nil, "CSV: additional values that mark a missing sample, such as -999")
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

// textInput is an open file or standard input.
type textInput struct {
	text   io.Reader // decompressed and in UTF-8
	format ingest.Format
	id     string // identifies the contents of a regular file; empty for other input
}

// importFile sends the samples of a file, or describes them in a dry run.
func (f *importFlags) importFile(cmd *cobra.Command, s *transfer.Sender, name string) (notes []string, err error) {
	raw, in := cmd.InOrStdin(), textInput{}
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		if in.id, err = fileID(file); err != nil {
			return nil, err
		}
		var done func()
		if raw, done, err = progress(file, cmd.ErrOrStderr()); err != nil {
			return nil, err
		}
		defer done()
	}
	if in.text, in.format, err = f.openText(cmd.Flags(), name, raw); err != nil {
		return nil, err
	}
	if err := onlyFlags(cmd.Flags(), "a file in the "+string(in.format)+" format", fileFlagNames(in.format)); err != nil {
		return nil, err
	}
	return f.importText(cmd, s, &in)
}

// importText imports an open file, prints its interpretation and checks for overwritten samples.
func (f *importFlags) importText(cmd *cobra.Command, s *transfer.Sender, in *textInput) (notes []string, err error) {
	ctx, kind := cmd.Context(), sourceFile
	if in.format == ingest.JSONLines {
		kind = sourceExport
	}
	if err := f.openPipeline(ctx, kind); err != nil {
		return nil, err
	}
	var overwrites filedata.Overwrites
	defer overwrites.Close()
	emit := f.preview.add
	if !f.dryRun {
		emit = s.Send
		overwrites.Rules, f.file.knowsRelabeling = f.relabelRules(ctx)
	}
	overwrites.Rules = slices.Concat(f.rules, overwrites.Rules)
	observe := func(b *model.Batch) {
		overwrites.Add(b)
		if !f.dryRun { // A dry run counts the output of the pipeline.
			f.preview.count(b)
		}
	}
	if in.format == filedata.CSV || in.format == ingest.LineProtocol {
		notes, err = f.importParts(cmd, s, in, observe)
	} else {
		f.preview.properties = []filedata.Property{{Name: "Format", Value: string(in.format)}}
		err = errors.Join(parseText(in, func(b *model.Batch) error {
			observe(b)
			return f.filter.Add(ctx, b, emit)
		}), f.filter.Flush(ctx, emit), s.Flush())
	}
	if err != nil && !transfer.IsPartial(err) {
		return notes, err
	}
	return notes, errors.Join(err, overwrites.Check())
}

// relabelRules returns the server's write-relabel-configs. ok is false if they cannot be read, for
// example with credentials that only allow writing, or if the server also drops labels.
func (f *importFlags) relabelRules(ctx context.Context) (_ []*relabel.Config, ok bool) {
	var status struct{ YAML string }
	var settings struct {
		Rules []*relabel.Config `yaml:"write-relabel-configs"`
	}
	if f.reader().Get(ctx, "/api/v1/status/config", nil, &status) != nil || yaml.Unmarshal([]byte(status.YAML), &settings) != nil ||
		slices.ContainsFunc(settings.Rules, func(r *relabel.Config) bool { return r == nil || r.Validate(commonmodel.UTF8Validation) != nil }) {
		return nil, false
	}
	var drops []api.Drop
	_ = f.reader().Get(ctx, "/api/v1/status/drops", nil, &drops) // An older server has none.
	return settings.Rules, !slices.ContainsFunc(drops, func(d api.Drop) bool { return d.Label != "" })
}

// fileID returns a string that changes when a regular file is replaced or modified.
func fileID(file *os.File) (string, error) {
	st, err := file.Stat()
	if err != nil || !st.Mode().IsRegular() {
		return "", err
	}
	path, err := filepath.Abs(file.Name())
	return fmt.Sprintf("%s %d %d", path, st.Size(), st.ModTime().UnixNano()), err
}

// openText decompresses and decodes the input, and detects its format unless --format is set.
func (f *importFlags) openText(given *pflag.FlagSet, name string, raw io.Reader) (io.Reader, ingest.Format, error) {
	format := ingest.Format(f.format)
	if !slices.Contains([]ingest.Format{"", filedata.CSV, ingest.LineProtocol, ingest.JSONLines, ingest.OpenMetrics, ingest.Prometheus}, format) {
		return nil, "", fmt.Errorf("--format: expected %s, got %q", importFormats, f.format)
	}
	plain, err := textfile.NewReader(raw)
	if err != nil {
		return nil, "", err
	}
	if plain, err = filedata.Decode(plain, f.file.encoding); err != nil || format != "" {
		return plain, format, err
	}
	in := bufio.NewReaderSize(plain, filedata.HeadBytes)
	head, err := in.Peek(filedata.HeadBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, "", err
	}
	if format = filedata.Detect(name, head); format != "" {
		return in, format, nil
	}
	if slices.ContainsFunc(csvFlagNames(), given.Changed) { // A file with another delimiter is not detected.
		return in, filedata.CSV, nil
	}
	format, err = ingest.Guess(head)
	return in, format, err
}

// parseText parses JSON lines, OpenMetrics or the Prometheus text format.
func parseText(in *textInput, emit func(*model.Batch) error) error {
	if in.format == ingest.JSONLines { // VictoriaMetrics exports a whole series as one line by default.
		return ingest.ParseJSONLinesLimit(in.text, math.MaxInt32, emit)
	}
	return ingest.Parse(in.format, in.text, time.Now().UnixMilli(), emit)
}

// importParts imports CSV or line protocol, and resumes an interrupted import of the same file.
func (f *importFlags) importParts(cmd *cobra.Command, s *transfer.Sender, in *textInput, observe func(*model.Batch)) (notes []string, err error) {
	o := f.file.Options
	if _, o.OmitDB = f.labels["db"]; in.format == ingest.LineProtocol {
		if o.Naming, err = f.influxNaming(cmd.Context()); err != nil && !f.dryRun {
			return nil, err
		} else if err != nil {
			notes = append(notes, fmt.Sprintf("assuming the default metric names: %v", err))
		}
	}
	settings := fmt.Sprintf("%s %s %#v", in.format, f.file.encoding, o)
	o.Labels, o.Strict, o.Now, o.Observe = labels.FromMap(f.labels), f.strict, time.Now().UnixMilli(), observe
	r, err := filedata.Open(in.text, in.format, &o)
	if err != nil {
		return notes, err
	}
	if f.dryRun {
		err = f.previewStream(cmd.Context(), r)
	} else {
		err = f.sendParts(cmd, s, r, in.id, settings)
	}
	f.preview.properties = r.Describe()
	if skipped := r.Err(); err != nil && skipped != nil && !f.strict {
		notes = append(notes, skipped.Error())
	}
	return append(notes, r.Notes()...), cmp.Or(err, r.Err())
}

// previewStream is the dry run of CSV or line protocol.
func (f *importFlags) previewStream(ctx context.Context, r *filedata.Reader) (err error) {
	for last := false; !last && err == nil; {
		last, _, err = r.ReadPart(func(b *model.Batch) error { return f.filter.Add(ctx, b, f.preview.add) })
	}
	return cmp.Or(err, f.filter.Flush(ctx, f.preview.add))
}

func (f *importFlags) sendParts(cmd *cobra.Command, s *transfer.Sender, r *filedata.Reader, id, settings string) (err error) {
	run := transfer.Run{Sender: s, Filter: f.filter}
	// After skipping parts, the check for overlaps would mistake their samples for the destination's own.
	if id != "" && f.overlap != choiceSkip {
		if run.State, err = f.state(cmd, id+"\n"+settings); err != nil {
			return err
		}
	}
	if err = run.Stream(cmd.Context(), r); err != nil && run.State != nil && run.State.Len() > 0 {
		return fmt.Errorf("%w\nrun the same command again to resume", err)
	}
	return err
}

// influxNaming returns the server's settings for line protocol, which it reports in response to an
// empty write. Imported history then continues in the series that Influx clients write.
func (f *importFlags) influxNaming(ctx context.Context) (ingest.InfluxNaming, error) {
	res, err := f.Send(ctx, client.Request{Method: http.MethodPost, Path: "/write", Wait: client.Quick})
	if err == nil {
		defer res.Body.Close()
		if header := res.Header.Get(ingest.HeaderInfluxNaming); header != "" || res.StatusCode == http.StatusNoContent {
			return ingest.ParseInfluxNaming(header), nil
		}
		err = fmt.Errorf("POST /write returned %s: check --server and the credentials", res.Status)
	}
	return ingest.InfluxNaming{}, fmt.Errorf("cannot get the server's settings for InfluxDB metric names: %w", err)
}
