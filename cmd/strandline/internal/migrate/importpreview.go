package migrate

import (
	"fmt"
	"io"
	"strconv"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/filedata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/importplan"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// previewExamples is the number of series of which a dry run prints a sample.
	previewExamples = 10
	// previewMaxSeries is the number of series at which a dry run stops counting them.
	previewMaxSeries = 1_000_000
)

// importPreview collects the plan or the interpretation of a file, and the result of a dry run.
type importPreview struct {
	properties []filedata.Property
	findings   []filedata.Property // of the comparison with the destination
	limitation string              // describes the data that a dry run has read, unless that is everything
	contents   previewContents
	times      []int64             // reused by count
	series     map[uint64]struct{} // hashes of the keys
	examples   []previewExample
	samples    int
	minT, maxT int64
}

// previewExample is the first sample of a series.
type previewExample struct{ series, time, value string }

// add receives the batches that a dry run would send.
func (p *importPreview) add(b *model.Batch) error {
	p.count(b)
	if p.series == nil {
		p.series = map[uint64]struct{}{}
	}
	for _, s := range b.Series {
		before, first := len(p.series), model.Summary{T: b.T[s.From:s.To], V: b.V[s.From:s.To]}
		if len(first.T) == 0 && s.EFrom < s.ETo {
			first = b.Exemplars[s.EFrom].Summary()
		}
		if before < previewMaxSeries && (len(first.T) > 0 || s.HFrom < s.HTo) {
			p.series[model.HashKey(s.Key)] = struct{}{}
		}
		if len(p.series) == before {
			continue
		}
		p.contents.addSeries(s.Key)
		if len(p.examples) == previewExamples {
			continue
		}
		example := previewExample{series: client.SeriesName(model.KeyLabels(s.Key).Map())}
		if len(first.T) > 0 {
			example.time, example.value = previewTime(first.T[0]), strconv.FormatFloat(first.V[0], 'f', -1, 64)
		} else {
			example.time, example.value = previewTime(b.Hist[s.HFrom].T), "native histogram"
		}
		p.examples = append(p.examples, example)
	}
	return nil
}

// count adds the samples of a batch to their number and the time range.
func (p *importPreview) count(b *model.Batch) {
	for i := range b.Series {
		p.times = importplan.AppendTimes(p.times[:0], b, &b.Series[i])
		for _, t := range p.times {
			p.countSample(t)
		}
	}
}

func (p *importPreview) countSample(t int64) {
	if p.samples++; p.samples == 1 {
		p.minT, p.maxT = t, t
	}
	p.minT, p.maxT = min(p.minT, t), max(p.maxT, t)
	p.contents.addTime(t)
}

func previewTime(t int64) string { return time.UnixMilli(t).UTC().Format(time.RFC3339Nano) }

// writeInterpretation prints how the file was read.
func (p *importPreview) writeInterpretation(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, x := range p.properties {
		fmt.Fprintf(t, "%s:\t%s\n", x.Name, x.Value)
	}
	if p.samples > 0 {
		fmt.Fprintf(t, "Time range:\t%s to %s\n", previewTime(p.minT), previewTime(p.maxT))
	}
	return t.Flush()
}

// write prints the result of a dry run.
func (p *importPreview) write(w io.Writer) error {
	if err := p.writeInterpretation(w); err != nil {
		return err
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	p.contents.writeRanges(t)
	for _, x := range p.findings {
		fmt.Fprintf(t, "%s:\t%s\n", x.Name, x.Value)
	}
	if p.samples > 0 {
		p.contents.writeLabels(t)
		fmt.Fprint(t, "\nSERIES\tTIME\tVALUE\n")
	}
	for _, x := range p.examples {
		fmt.Fprintf(t, "%s\t%s\t%s\n", x.series, x.time, x.value)
	}
	series := fmt.Sprint(len(p.series))
	if len(p.series) == previewMaxSeries {
		series = "at least " + series
	}
	fmt.Fprintf(t, "\n%s in %s series; nothing was stored\n", english.Plural(p.samples, "sample", ""), series)
	if p.limitation != "" {
		fmt.Fprintf(t, "Partial dry run: %s\n", p.limitation)
	}
	return t.Flush()
}
