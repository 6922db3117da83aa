package filedata

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// HeadBytes is the amount of text that is examined to detect how to read a file.
	HeadBytes = 1 << 20
	// maxRecordBytes limits a row or a point.
	maxRecordBytes = 2 * model.MaxLabels
	// maxExamples is the number of invalid lines that are described.
	maxExamples = 5
	// maxExampleBytes limits each description, because parsers quote their input.
	maxExampleBytes = 600
)

var errLongRecord = fmt.Errorf("the record is longer than %d MiB: check for a missing closing quote", maxRecordBytes>>20)

// formatParser reads one format into an output.
type formatParser interface {
	// readPart reads about size bytes. It returns io.EOF at the end of the file.
	readPart(size int) error
	// describe returns the interpretation of the file.
	describe() []Property
	// notes describes the input that was valid but contained no samples.
	notes() []string
}

// Property is one aspect of how a file is interpreted.
type Property struct{ Name, Value string }

// Reader reads a file in parts. It implements transfer.Stream.
type Reader struct {
	partBytes int
	parser    formatParser
	out       *output
}

// Open returns a Reader for CSV or ingest.LineProtocol. The text must be UTF-8.
func Open(text io.Reader, format ingest.Format, o *Options) (*Reader, error) {
	in := bufio.NewReaderSize(text, HeadBytes)
	head, err := in.Peek(HeadBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	r := &Reader{partBytes: cmp.Or(o.PartBytes, 32<<20), out: &output{buffer: buffer{labels: o.Labels, observe: o.Observe}, strict: o.Strict}}
	if format == CSV {
		r.parser, err = openCSV(in, head, o, r.out)
	} else {
		r.parser, err = openInflux(in, o, r.out)
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

// ReadPart implements transfer.Stream. If it fails, the samples before the failure have been emitted.
func (r *Reader) ReadPart(emit func(*model.Batch) error) (last, complete bool, err error) {
	before := r.out.invalid
	r.out.emit = emit
	if err = r.parser.readPart(r.partBytes); errors.Is(err, io.EOF) {
		last, err = true, nil
	}
	err = cmp.Or(err, r.out.flush())
	return last, r.out.invalid == before, err
}

// Describe returns the interpretation of the text that has been read.
func (r *Reader) Describe() []Property { return r.parser.describe() }

// Notes describes valid input that was not stored.
func (r *Reader) Notes() []string { return r.parser.notes() }

// Err describes the invalid input that was skipped, and a column whose role became uncertain after the
// start of the file. transfer.IsPartial is true for the error.
func (r *Reader) Err() (err error) {
	if r.out.invalid > 0 {
		err = fmt.Errorf("%w %d of the lines or cells, and skipped them; first errors:\n%s", transfer.ErrDamaged, r.out.invalid, strings.Join(r.out.examples, "\n"))
	}
	if p, ok := r.parser.(*csvParser); ok {
		if uncertain := p.numbering.check(p.series.values, false); uncertain != nil {
			return errors.Join(err, fmt.Errorf("%w: %w; if it is a label, first delete any samples that were stored without it", transfer.ErrIncomplete, uncertain))
		}
	}
	return err
}

// output receives the samples and the errors of a parser.
type output struct {
	buffer
	strict  bool // every error is fatal
	probing bool // errors that require a flag are fatal

	invalid  int
	examples []string
}

// reject records invalid input. It returns an error if the parser must stop.
func (o *output) reject(line int, reason error) error {
	if o.invalid++; !o.needsExample() && !o.probing {
		return nil
	}
	text := fmt.Sprintf("line %d: %v", line, reason)
	if len(text) > maxExampleBytes {
		text = strings.ToValidUTF8(text[:maxExampleBytes], "") + "..."
	}
	if ambiguous, ok := errors.AsType[ambiguousError](reason); ok && o.probing {
		return ambiguousError{errors.New(text), ambiguous.likely}
	}
	if o.strict {
		return errors.New(text)
	}
	if o.needsExample() {
		o.examples = append(o.examples, text)
	}
	return nil
}

func (o *output) needsExample() bool { return len(o.examples) < maxExamples }

// counted returns a note about n things, or nothing if n is 0. The number and the noun replace %s.
func counted(n int, noun, format string) []string {
	if n == 0 {
		return nil
	}
	return []string{fmt.Sprintf(format, english.Plural(n, noun, ""))}
}
