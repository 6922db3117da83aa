package scrapepage

import "fmt"

// The memory of the parts of a Page and a Result, in bytes.
const (
	droppedLineBytes = 32  // a line
	sampleBytes      = 40  // a sample
	seriesBytes      = 56  // a series without its key, with its entries in a List and the Table
	spanBytes        = 8   // a span
	dictionaryBytes  = 80  // a dictionary without its contents
	batchEntryBytes  = 160 // a sample in a Batch, without its key
	commentBytes     = 40  // a comment without its text
	familyBytes      = 112 // a family without its texts
	extraBytes       = 240 // an extra and a histogram without buckets
	exemplarBytes    = 40  // an exemplar without its labels
)

const (
	// reserveStep is the number of bytes by which a reservation grows ahead of its use.
	reserveStep = 16 << 10
	// MaxFailedScrapes is the number of consecutive failed or empty scrapes after which a Page releases its memory. Until
	// then, the target can recover even if the memory is full.
	MaxFailedScrapes = 10
)

// seriesLineBytes is the memory of a line that relabeling keeps, without its key.
const seriesLineBytes = droppedLineBytes + seriesBytes

// lineBytes returns the memory of a line with this comment, and of its copy in a scan.
func (c comment) lineBytes() int64 {
	return droppedLineBytes + 2*commentBytes + int64(len(c.family)+len(c.text))
}

// retainedBytes returns the memory that a Page uses between scrapes.
func (p *Page) retainedBytes() int64 { return p.lineBytes + p.metadataBytes }

// measureLines updates the sizes of the lines and their keys.
func (p *Page) measureLines() {
	p.lineBytes = 0
	p.keyBytes = 0
	var keys keyMeter
	for i := range p.lines.lines {
		s := p.lines.lines[i].value
		if s == nil {
			p.lineBytes += droppedLineBytes
			continue
		}
		p.lineBytes += seriesLineBytes
		p.keyBytes += int64(s.keyLen())
		keys.add(s)
	}
	p.lineBytes += keys.bytes
	p.wastedBytes = max(0, keys.bytes-int64(keys.needed))
	p.fragmented = keys.fragmented()
	for i := range p.comments.lines {
		p.lineBytes += p.comments.lines[i].value.Value().lineBytes()
	}
}

// growLines accounts for a new line.
func (s *scan) growLines(bytes int64) error {
	s.newLineBytes += bytes
	return s.requireCurrent()
}

// growTemporary accounts for memory that each scrape of this response needs in addition to the lines.
func (s *scan) growTemporary(bytes int64) error {
	s.temporaryBytes += bytes
	return s.requireCurrent()
}

// growRepeated accounts for a further sample of a series. Writing it costs as much as writing a sample of another series,
// because the write path can copy the key for each entry of a batch.
func (s *scan) growRepeated(repeated *series) error {
	s.result.repeatedSamples++
	s.result.repeatedKeyBytes += int64(repeated.keyLen())
	if err := s.checkKeyBytes(s.newKeyBytes); err != nil {
		return err
	}
	return s.growTemporary(sampleBytes + batchEntryBytes)
}

// requireCurrent reserves the memory of a scrape in progress. It assumes that new lines replace up to a quarter of the
// previous ones, so that a target with some churn keeps working when the memory is full.
func (s *scan) requireCurrent() error {
	return s.require(s.page.retainedBytes()/4*3 + s.newLineBytes + s.keys.bytes() + s.temporaryBytes)
}

// require raises the reservation of the target to at least a total.
func (s *scan) require(total int64) error {
	if total <= s.reserved {
		return nil
	}
	if s.reserve(total+reserveStep) == nil {
		s.reserved = total + reserveStep
		return nil
	}
	if err := s.reserve(total); err != nil {
		s.outOfMemory = true
		return err
	}
	s.reserved = total
	return nil
}

// checkKeyBytes limits the memory of a Batch, which has the complete keys. Relabeling can multiply their size.
// lineKeyBytes counts each line once.
func (s *scan) checkKeyBytes(lineKeyBytes int64) error {
	limit := s.page.pool.maxKeyBytes
	if lineKeyBytes+s.result.repeatedKeyBytes <= limit {
		return nil
	}
	s.outOfMemory = true
	return fmt.Errorf("scrape memory limit exceeded: the labels total more than %d bytes after relabeling; raise scrape-memory-bytes or the memory limit", limit)
}

// writeBytes estimates the memory for writing a sample or a stale marker for each line.
func (p *Page) writeBytes() int64 { return writeBytes(int64(len(p.lines.lines)), p.keyBytes) }

// writeBytes estimates the memory for writing a number of batch entries whose keys have a total size.
func writeBytes(entries, keyBytes int64) int64 { return 2*keyBytes + 2*batchEntryBytes*entries }

// keepReserved sets the reservation after a successful scrape. It ignores a decrease of up to a sixteenth, because the size
// of a response varies.
func (p *Page) keepReserved(needed int64) {
	p.failures = 0
	if needed > p.reserved || needed < p.reserved-p.reserved/16 {
		p.reserved = needed
	}
}

// countFailure counts a failed or empty scrape.
func (p *Page) countFailure() {
	p.failures++
	if p.failures >= MaxFailedScrapes {
		p.forgetLines()
		p.reserved = 0
	}
}

// worthPooling reports whether a buffer with a capacity in bytes should be reused. Otherwise, every buffer in a pool would
// grow to the size of the largest target.
func worthPooling(capacity int) bool { return capacity <= 1<<20 }
