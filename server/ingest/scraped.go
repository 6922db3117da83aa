package ingest

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"unicode"
	"unicode/utf8"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	scrapedSeriesMemory = 256     // besides two copies of its labels
	maxEmptyFamilies    = 10_000  // Prometheus' protobuf parser recurses for each
	bucketMoves         = 8       // histogram buckets that can be moved per byte of expansion
	maxBounds           = 1 << 18 // distinct bucket bounds that are counted; far more than the limit of expansion allows
)

// quotedName matches the start of a HELP, TYPE or UNIT line with a quoted name. Prometheus' lexers skip NUL bytes.
var quotedName = regexp.MustCompile(`^[ \t]*#[\s\0]*[EHILNPTUY\0]+[\s\0]*"`)

// scrapeCost measures a response. work is in bytes of expansion, and the other sizes are in bytes.
type scrapeCost struct{ series, labels, metadata, longest, emptyFamilies, work int }

// CheckScraped applies the limits of a write request to a decompressed scrape response, in linear time.
// nhcb specifies that classic histograms are converted. It returns the estimated memory of scraping, in bytes.
func CheckScraped(ctx context.Context, body []byte, wireSize, maxSize int64, protobuf, nhcb bool) (memory int64, _ error) {
	var c scrapeCost
	limit := (&budget{maxBody: maxSize, wire: wireSize, decoded: int64(len(body))}).expansionLimit()
	if protobuf {
		c.addFamilies(body)
		memory = metricMemoryPerByte * int64(c.longest)
	} else {
		c.addText(body, nhcb, limit)
	}
	if err := c.check(limit); err != nil {
		return 0, err
	}
	// A target keeps the metadata of 11 scrapes. The first MiB is assumed not to change.
	return memory + int64(2*max(len(body), c.labels)+scrapedSeriesMemory*c.series+11*max(0, c.metadata-1<<20)), ctx.Err()
}

// ScrapedFamilies applies the limits of CheckScraped to a protobuf response that is parsed in parts. The zero value is ready for use.
//
// Server only.
type ScrapedFamilies struct{ cost scrapeCost }

// Check adds metric families with their length prefixes. wireSize and size are the bytes of the response so far, before and after
// decompression. It returns the estimated memory for parsing the largest metric, in bytes.
func (f *ScrapedFamilies) Check(ctx context.Context, families []byte, wireSize, size, maxSize int64) (memory int64, _ error) {
	f.cost.addFamilies(families)
	if err := f.cost.check((&budget{maxBody: maxSize, wire: wireSize, decoded: size}).expansionLimit()); err != nil {
		return 0, err
	}
	return metricMemoryPerByte * int64(f.cost.longest), ctx.Err()
}

// check returns an error if the response exceeds a limit. limit is that of its expansion.
func (c *scrapeCost) check(limit int64) error {
	switch {
	case c.longest > model.MaxLabels:
		return fmt.Errorf("%w: a line or metric is longer than %d bytes", ErrTooLarge, model.MaxLabels)
	case c.emptyFamilies > maxEmptyFamilies:
		return fmt.Errorf("%w: more than %d metric families have no metrics", ErrTooLarge, maxEmptyFamilies)
	case c.expansion() > limit:
		return fmt.Errorf("%w: it expands to more than %d bytes of labels and samples; expose fewer labels or histogram buckets", ErrTooLarge, limit)
	}
	return nil
}

func (c *scrapeCost) expansion() int64 { return int64(c.work + c.labels + costRecord*c.series) }

// addText measures the Prometheus and OpenMetrics text formats, until the expansion exceeds limit.
func (c *scrapeCost) addText(body []byte, nhcb bool, limit int64) {
	bounds := map[string]bool{}
	for len(body) > 0 && c.expansion() <= limit {
		line, rest, _ := bytes.Cut(body, []byte("\n"))
		comment, quotes := bytes.HasPrefix(bytes.TrimLeft(line, " \t"), []byte("#")), countQuotes(line)
		if !comment && quotes%2 == 1 || comment && quotes == 1 && quotedName.Match(line) {
			// Prometheus accepts newlines between quotes, so the rest of the body can belong to this line.
			c.series += bytes.Count(rest, []byte("\n"))
			line, rest, comment = body, nil, false
		}
		if body, c.longest = rest, max(c.longest, len(line)); comment {
			c.metadata += costMetadata + len(line)
			continue
		}
		if nhcb && bytes.Contains(line, []byte("_bucket")) { // the conversion sorts buckets by insertion
			addBounds(bounds, line)
			c.work += len(bounds) / bucketMoves
		}
		labels := bytes.Count(line, []byte("="))
		c.series, c.labels, c.work = c.series+1, c.labels+len(line), c.work+labels*labels // relabeling is quadratic
	}
}

// countQuotes counts the quotes that are not escaped.
func countQuotes(line []byte) int {
	n, escaped := bytes.Count(line, []byte(`"`)), false
	if i := bytes.IndexByte(line, '\\'); i >= 0 {
		for _, b := range line[i:] {
			if escaped && b == '"' {
				n--
			}
			escaped = escaped && b == 0 || !escaped && b == '\\'
		}
	}
	return n
}

// addBounds adds to a set the values of a line's labels that can be the upper bound of a bucket.
func addBounds(bounds map[string]bool, line []byte) {
	for len(bounds) < maxBounds {
		name, rest, ok := bytes.Cut(line, []byte("="))
		if line = rest; !ok {
			return
		}
		name, ok = bytes.CutSuffix(bytes.TrimRight(name, " \t\""), []byte("le"))
		if last, _ := utf8.DecodeLastRune(name); ok && !unicode.IsLower(last) { // not "table" or "role"
			value := bytes.TrimLeft(rest, " \t\"")
			if value = value[:max(0, bytes.IndexAny(value, `"=`))]; !bounds[string(value)] {
				bounds[string(value)] = true
			}
		}
	}
}

// addFamilies skips the rest of a malformed message, where the parser fails.
func (c *scrapeCost) addFamilies(body []byte) {
	for from, to := span(body, 0); to >= 0 && c.emptyFamilies <= maxEmptyFamilies; from, to = span(body, to) {
		name, before := 0, c.series
		for f := (fields{b: body[from:to]}); f.next(); f.data = nil {
			if c.longest = max(c.longest, len(f.data)); f.num == familyMetric {
				c.addMetric(f.data)
			} else if c.metadata += costMetadata/2 + len(f.data); f.num == familyName {
				name = len(f.data)
			}
		}
		if c.labels += name * (c.series - before); c.series == before {
			c.emptyFamilies++
		}
	}
}

func (c *scrapeCost) addMetric(b []byte) {
	const label, summary, histogram, bucket, negativeCount, positiveCount, exemplar = 1, 4, 7, 3, 11, 14, 16 // field numbers
	series, labels, size, buckets, empty, last := 1, 0, 0, 0, 0, [2]int64{}
	for f := (fields{b: b}); f.next(); f.data = nil {
		if f.num == label {
			labels, size = labels+1, size+len(f.data)
		}
		for h := (fields{b: f.data}); (f.num == summary || f.num == histogram) && h.next(); h.data = nil {
			empty += emptyBuckets(&h, &last)
			if buckets++; h.num <= bucket || h.num == exemplar { // or a count, sum or quantile
				series++
			} else if h.num == negativeCount || h.num == positiveCount {
				buckets += len(h.data) / 8
			} else {
				buckets += len(h.data)
			}
		}
	}
	c.series, c.labels = c.series+series, c.labels+series*size+8*buckets
	// Removing an empty native bucket, or inserting a classic one, moves the other buckets.
	c.work += series*labels*labels + (empty+series)*buckets/bucketMoves
}

// emptyBuckets counts the empty native buckets in a field of a histogram, which may be packed. last has
// the latest negative and positive bucket, to which the next delta applies.
func emptyBuckets(h *fields, last *[2]int64) (n int) {
	const negativeDelta, negativeCount, positiveDelta, positiveCount = 10, 11, 13, 14 // field numbers
	packed, isDelta := fields{b: h.data, typ: typeVarint, v: h.v}, h.num == negativeDelta || h.num == positiveDelta
	if h.num == negativeCount || h.num == positiveCount {
		packed.typ = typeFixed64
	} else if !isDelta {
		return 0
	}
	for single := h.typ != typeBytes; single || packed.value(packed.i); single = false {
		count := int64(packed.v << 1) // a float without its sign
		if sum := &last[h.num/positiveDelta]; isDelta {
			*sum += int64(packed.v>>1) ^ -int64(packed.v&1)
			count = *sum
		}
		if count == 0 {
			n++
		}
	}
	return n
}
