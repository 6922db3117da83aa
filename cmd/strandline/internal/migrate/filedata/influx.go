package filedata

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"time"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// chunkBytes is the amount of line protocol that is parsed at a time.
const chunkBytes = 1 << 20

// ddlStatement matches the InfluxQL that `influx -import` files have in their DDL section.
var ddlStatement = regexp.MustCompile(`(?i)^(create|alter|drop)\s+(database|retention|continuous|user)\s`)

// influxParser splits line protocol into chunks of whole points that have the same database.
type influxParser struct {
	in      *bufio.Reader
	out     *output
	o       *Options
	text    ingest.TextOptions // Precision is 0 until it is known
	line    int                // number of lines read
	inDDL   bool
	chunk   []byte
	points  []pointSpan
	context influxContext

	isExport                 bool
	stringFields, statements int
}

// pointSpan locates a point in a chunk and in the file. A string field can contain line breaks.
type pointSpan struct{ end, firstLine, lastLine int }

// influxContext tracks the CONTEXT comments of an export.
type influxContext struct {
	db, policy string
	// policies has the retention policy of the first points of each database.
	policies map[string]string
	merged   string // a database that has points in several retention policies
}

func openInflux(in *bufio.Reader, o *Options, out *output) (*influxParser, error) {
	p := &influxParser{in: in, out: out, o: o, text: ingest.TextOptions{DefaultTimestamp: o.Now}}
	if o.Precision != "" {
		var err error
		if p.text.Precision, err = ingest.ParsePrecision(o.Precision); err != nil {
			return nil, fmt.Errorf("--precision: expected ns, us, ms, s, m or h for line protocol, got %q", o.Precision)
		}
	}
	return p, nil
}

func (p *influxParser) readPart(size int) error {
	for size > 0 {
		n, err := p.readRecord()
		if err == nil && len(p.chunk) >= chunkBytes {
			err = p.parseChunk()
		}
		if err != nil {
			return cmp.Or(p.parseChunk(), err)
		}
		size -= n
	}
	return p.parseChunk()
}

// readRecord reads a point into the chunk, or handles any other line. It returns the number of bytes read.
func (p *influxParser) readRecord() (n int, err error) {
	start, firstLine := len(p.chunk), p.line+1
	if err := p.appendLine(start, firstLine); err != nil {
		return 0, err
	}
	line := bytes.Trim(p.chunk[start:], " \t\r\n") // Other white space can be part of a name.
	if len(line) == 0 || line[0] == '#' || p.inDDL && ddlStatement.Match(line) {
		n, p.chunk = len(p.chunk)-start, p.chunk[:start]
		return n, p.directive(line)
	}
	for open := p.scanStrings(line, false); open; {
		next := len(p.chunk)
		if err := p.appendLine(start, firstLine); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return 0, err
		}
		open = p.scanStrings(p.chunk[next:], true)
	}
	if p.isTruncated(p.chunk[start:]) {
		p.chunk = p.chunk[:start]
		return 0, p.out.reject(firstLine, errors.New("the last point has neither a line break nor a complete timestamp: the file may be truncated"))
	}
	if p.text.Precision == 0 {
		if err := p.detectPrecision(p.chunk[start:]); err != nil {
			p.chunk = p.chunk[:start]
			return 0, fmt.Errorf("line %d: %w", firstLine, err)
		}
	}
	p.points = append(p.points, pointSpan{len(p.chunk), firstLine, p.line})
	return len(p.chunk) - start, nil
}

// appendLine appends a line to the record that begins at start in the chunk. If reading fails, it
// removes the record, which may end in the middle of a number.
func (p *influxParser) appendLine(start, firstLine int) error {
	for before := len(p.chunk); ; {
		text, err := p.in.ReadSlice('\n')
		switch p.chunk = append(p.chunk, text...); {
		case len(p.chunk)-start > maxRecordBytes:
			p.chunk = p.chunk[:start]
			return fmt.Errorf("line %d: %w", firstLine, errLongRecord)
		case errors.Is(err, bufio.ErrBufferFull):
		case errors.Is(err, io.EOF) && len(p.chunk) == before:
			return io.EOF
		case err == nil || errors.Is(err, io.EOF):
			p.line++
			return nil
		default:
			p.chunk = p.chunk[:start]
			return fmt.Errorf("line %d: %w", firstLine, err)
		}
	}
}

// scanStrings counts the string fields that start in a line, and reports whether the line ends inside one.
func (p *influxParser) scanStrings(line []byte, inString bool) bool {
	if bytes.IndexByte(line, '"') < 0 {
		return inString
	}
	inFields := inString
	for i := 0; i < len(line); i++ {
		var next byte
		if i+1 < len(line) {
			next = line[i+1]
		}
		switch c := line[i]; {
		case c == '\\' && (inString || next == ' ' || next == '='):
			i++
		case inString:
			inString = c != '"'
		case c == ' ':
			inFields = true
		case inFields && c == '=' && next == '"':
			inString = true
			p.stringFields++
			i++
		}
	}
	return inString
}

// directive handles an empty line, a comment or a DDL statement.
func (p *influxParser) directive(line []byte) error {
	if len(line) > 0 && line[0] != '#' {
		p.statements++
		return nil
	}
	name, value, _ := bytes.Cut(bytes.TrimLeft(line, "# "), []byte(":"))
	argument := string(bytes.TrimSpace(value))
	var err error
	switch string(name) {
	case "INFLUXDB EXPORT":
		p.isExport, p.text.Precision = true, cmp.Or(p.text.Precision, time.Nanosecond)
	case "DDL", "DML":
		p.inDDL = string(name) == "DDL"
	case "CONTEXT-DATABASE":
		err = p.parseChunk()
		p.context.db = argument
		if !p.o.OmitDB {
			p.text.DB = argument
		}
	case "CONTEXT-RETENTION-POLICY":
		err = p.parseChunk()
		p.context.policy = argument
		if !p.o.OmitPolicy {
			p.text.Policy = argument
		}
	}
	return err
}

// timestampOf returns the timestamp of a point, if it has one.
func timestampOf(point []byte) (int64, bool) {
	point = bytes.TrimSpace(point)
	n, err := strconv.ParseInt(string(point[bytes.LastIndexByte(point, ' ')+1:]), 10, 64)
	return n, err == nil && bytes.Contains(point, []byte("="))
}

// isTruncated reports whether a file with timestamps ends in the middle of a point. The rest of the point
// can be valid, but would be stored with a shorter value or at the wrong time.
func (p *influxParser) isTruncated(point []byte) bool {
	if point[len(point)-1] == '\n' || p.text.Precision == 0 || p.o.Precision != "" {
		return false
	}
	n, ok := timestampOf(point)
	unit, _ := ingest.LikelyPrecision(n)
	return !ok || unit != p.text.Precision
}

// detectPrecision sets the precision from the timestamp of a point, if it has one.
func (p *influxParser) detectPrecision(point []byte) error {
	n, ok := timestampOf(point)
	if !ok {
		return nil // The point has no timestamp, or the parser reports it.
	}
	unit, ok := ingest.LikelyPrecision(n)
	if !ok {
		return fmt.Errorf("cannot detect the unit of timestamp %d: specify --precision ns, us, ms, s, m or h", n)
	}
	p.text.Precision = unit
	return nil
}

// parseChunk passes the samples of the chunk to the output and empties the chunk.
func (p *influxParser) parseChunk() error {
	defer func() { p.chunk, p.points = p.chunk[:0], p.points[:0] }()
	if len(p.points) == 0 {
		return nil
	}
	p.context.notePoints()
	err := ingest.ParseInflux(bytes.NewReader(p.chunk), p.text, p.o.Naming, p.out.addFloats)
	if bad, ok := errors.AsType[*ingest.BadLines](err); ok {
		return p.rejectPoints(bad)
	}
	return err
}

// rejectPoints reports the invalid points of the chunk. The parser only describes the first, so they are
// parsed again individually as long as examples are needed.
func (p *influxParser) rejectPoints(bad *ingest.BadLines) error {
	total, start := p.out.invalid+bad.Count, 0
	for _, point := range p.points {
		if !p.out.needsExample() || p.out.invalid == total {
			break
		}
		err := ingest.ParseInflux(bytes.NewReader(p.chunk[start:point.end]), p.text, p.o.Naming, func(*model.Batch) error { return nil })
		if one, ok := errors.AsType[*ingest.BadLines](err); ok {
			if err := p.out.reject(point.firstLine, point.explain(one.First)); err != nil {
				return err
			}
		}
		start = point.end
	}
	p.out.invalid = total
	return nil
}

// explain removes the line number from an error of the parser, because it is relative to the point.
func (s pointSpan) explain(err error) error {
	if syntax, ok := errors.AsType[*ingest.SyntaxError](err); ok {
		err = syntax.Err
	}
	if s.lastLine > s.firstLine {
		return fmt.Errorf("the point continues until line %d: %w", s.lastLine, err)
	}
	return err
}

// notePoints records that the current retention policy has points.
func (c *influxContext) notePoints() {
	const maxDatabases = 100
	if first, ok := c.policies[c.db]; ok && first != c.policy {
		c.merged = c.db
	} else if !ok && len(c.policies) < maxDatabases && len(c.db)+len(c.policy) < 1024 {
		if c.policies == nil {
			c.policies = map[string]string{}
		}
		c.policies[c.db] = c.policy
	}
}

func (p *influxParser) describe() []Property {
	format := "InfluxDB line protocol"
	if p.isExport {
		format = "influx_inspect export"
	}
	timestamps := "none, so all points get the time of the import"
	if p.text.Precision != 0 {
		timestamps = unitName(p.text.Precision)
	}
	return []Property{{"Format", format}, {"Timestamps", timestamps}}
}

func (p *influxParser) notes() []string {
	notes := append(counted(p.stringFields, "string field", "skipped %s, because only numbers and Booleans can be stored"),
		counted(p.statements, "DDL statement", "skipped %s, because databases and retention policies are not created")...)
	if p.context.merged != "" && (p.o.OmitPolicy || !p.o.Naming.PolicyLabel) {
		notes = append(notes, fmt.Sprintf("the retention policies of database %q share the same series; to separate them, "+
			"export each with influx_inspect export -retention NAME and import it with --label rp=NAME", p.context.merged))
	}
	if p.o.Naming.BucketLabel && p.context.db == "" && !p.o.Labels.Has("bucket") && !p.o.Labels.Has("db") {
		notes = append(notes, "the server adds the label bucket to InfluxDB 2 writes, but the import does not, "+
			"so those writes start other series; unless the points have a bucket tag, import them with --label bucket=NAME")
	}
	return notes
}
