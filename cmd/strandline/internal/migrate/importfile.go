package migrate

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
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/filedata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/shard/model"
)

// textInput is an open file or standard input.
type textInput struct {
	text   io.Reader // decompressed and in UTF-8
	format ingest.Format
	id     string // identifies the contents of a regular file; empty for other input
	now    int64  // the timestamp of samples that have none, in milliseconds
}

// importFile sends the samples of a file, or describes them in a dry run.
func (m *importer) importFile(ctx context.Context, s *transfer.Sender, name string) (notes []string, err error) {
	raw, in := m.console.In, textInput{}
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
		if raw, done, err = m.console.FileProgress(file); err != nil {
			return nil, err
		}
		defer done()
	}
	if in.text, in.format, err = m.openText(name, raw); err != nil {
		return nil, err
	}
	if err := m.CheckFormat(in.format); err != nil {
		return nil, err
	}
	return m.importText(ctx, s, &in)
}

// importText imports an open file, prints its interpretation and checks for overwritten samples.
func (m *importer) importText(ctx context.Context, s *transfer.Sender, in *textInput) (notes []string, err error) {
	kind := sourceFile
	if in.format == ingest.JSONLines {
		kind = sourceExport
	}
	if err := m.openPipeline(ctx, kind); err != nil {
		return nil, err
	}
	var overwrites filedata.Overwrites
	defer overwrites.Close()
	emit := m.preview.add
	if !m.DryRun {
		emit = s.Send
		overwrites.Rules, m.knowsRelabeling = m.relabelRules(ctx)
	}
	overwrites.Rules = slices.Concat(m.rules, overwrites.Rules)
	observe := func(b *model.Batch) {
		overwrites.Add(b)
		if !m.DryRun { // A dry run counts the output of the pipeline.
			m.preview.count(b)
		}
	}
	in.now = time.Now().UnixMilli()
	filter := waitingFilter{Filter: m.filter, await: m.awaitForwarding, now: in.now}
	if in.format == filedata.CSV || in.format == ingest.LineProtocol {
		notes, err = m.importParts(ctx, transfer.Run{Sender: s, Filter: filter}, in, observe)
	} else {
		m.preview.properties = []filedata.Property{{Name: "Format", Value: string(in.format)}}
		err = parseText(in, func(b *model.Batch) error {
			observe(b)
			return filter.Add(ctx, b, emit)
		})
		for _, flushErr := range []error{filter.Flush(ctx, emit), s.Flush()} {
			if !errors.Is(err, flushErr) { // Every step returns the error of a failed request.
				err = errors.Join(err, flushErr)
			}
		}
	}
	if err != nil && !transfer.IsPartial(err) {
		return notes, err
	}
	return notes, errors.Join(err, overwrites.Check())
}

// relabelRules returns the server's write-relabel-configs. ok is false if they cannot be read, for
// example with credentials that only allow writing, or if the server also drops labels.
func (m *importer) relabelRules(ctx context.Context) (_ []*relabel.Config, ok bool) {
	var settings struct {
		Rules []*relabel.Config `yaml:"write-relabel-configs"`
	}
	text, err := m.serverConfig()
	if err != nil || yaml.Unmarshal(text, &settings) != nil ||
		slices.ContainsFunc(settings.Rules, func(r *relabel.Config) bool { return r == nil || r.Validate(commonmodel.UTF8Validation) != nil }) {
		return nil, false
	}
	var drops []ingest.Drop
	_ = m.reader.Get(ctx, "/api/v1/status/drops", nil, &drops) // Without a response, no drop is known.
	return settings.Rules, !slices.ContainsFunc(drops, func(d ingest.Drop) bool { return d.Label != "" })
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
func (m *importer) openText(name string, raw io.Reader) (io.Reader, ingest.Format, error) {
	format := ingest.Format(m.Format)
	if !slices.Contains([]ingest.Format{"", filedata.CSV, ingest.LineProtocol, ingest.JSONLines, ingest.OpenMetrics, ingest.Prometheus}, format) {
		return nil, "", fmt.Errorf("--format: expected %s, got %q", ImportFormats, m.Format)
	}
	plain, err := textfile.NewReader(raw)
	if err != nil {
		return nil, "", err
	}
	if plain, err = filedata.Decode(plain, m.Encoding); err != nil || format != "" {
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
	if m.AssumeCSV {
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
	return ingest.Parse(in.format, in.text, in.now, emit)
}

// importParts imports CSV or line protocol, and resumes an interrupted import of the same file.
func (m *importer) importParts(ctx context.Context, run transfer.Run, in *textInput, observe func(*model.Batch)) (notes []string, err error) {
	o := m.File
	_, o.OmitDB = m.Labels["db"]
	_, o.OmitPolicy = m.Labels["rp"]
	if in.format == ingest.LineProtocol {
		if o.Naming, err = m.influxNaming(ctx); err != nil && !m.DryRun {
			return nil, err
		} else if err != nil {
			notes = append(notes, fmt.Sprintf("assuming the default metric names: %v", err))
		}
	}
	settings := fmt.Sprintf("%s %s %#v", in.format, m.Encoding, o)
	o.Labels = labels.FromMap(m.Labels)
	o.Strict = m.Strict
	o.Now = in.now
	o.Observe = observe
	r, err := filedata.Open(in.text, in.format, &o)
	if err != nil {
		return notes, err
	}
	if m.DryRun {
		err = m.previewStream(ctx, r)
	} else {
		err = m.sendParts(ctx, run, r, in.id, settings)
	}
	m.preview.properties = r.Describe()
	if skipped := r.Err(); err != nil && skipped != nil && !m.Strict {
		notes = append(notes, skipped.Error())
	}
	return append(notes, r.Notes()...), cmp.Or(err, r.Err())
}

// previewStream is the dry run of CSV or line protocol.
func (m *importer) previewStream(ctx context.Context, r *filedata.Reader) (err error) {
	for last := false; !last && err == nil; {
		last, _, err = r.ReadPart(func(b *model.Batch) error { return m.filter.Add(ctx, b, m.preview.add) })
	}
	return cmp.Or(err, m.filter.Flush(ctx, m.preview.add))
}

func (m *importer) sendParts(ctx context.Context, run transfer.Run, r *filedata.Reader, id, settings string) (err error) {
	// After skipping parts, the check for overlaps would mistake their samples for the destination's own.
	if id != "" && m.Overlap != choiceSkip {
		if run.State, err = m.state(ctx, id+"\n"+settings); err != nil {
			return err
		}
	}
	if err = run.Stream(ctx, r); err != nil && run.State != nil && run.State.Len() > 0 {
		return fmt.Errorf("%w\nrun the same command again to resume", err)
	}
	return err
}

// influxNaming returns the server's settings for line protocol, which it reports in response to an
// empty write. Imported history then continues in the series that Influx clients write.
func (m *importer) influxNaming(ctx context.Context) (ingest.InfluxNaming, error) {
	res, err := m.Destination.Send(ctx, client.Request{Method: http.MethodPost, Path: "/write", Wait: client.Quick})
	if err == nil {
		defer res.Body.Close()
		if header := res.Header.Get(ingest.HeaderInfluxNaming); header != "" || res.StatusCode == http.StatusNoContent {
			return ingest.ParseInfluxNaming(header), nil
		}
		err = fmt.Errorf("POST /write returned %s: check --server and the credentials", res.Status)
	}
	return ingest.InfluxNaming{}, fmt.Errorf("cannot get the server's settings for InfluxDB metric names: %w", err)
}
