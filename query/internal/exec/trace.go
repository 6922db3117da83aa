package exec

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/wal/clock"
)

// Trace is what was done for a query, or a part of it.
type Trace struct {
	// Name is the part of the query's text, or what was done beside the evaluation of one.
	Name string `json:"name"`
	// Seconds include those of Parts.
	Seconds float64 `json:"seconds"`
	Counts
	// ObjectRequests and ObjectBytes count the GET requests to the object store on all nodes, and the bytes
	// that they returned. Set only at the root.
	ObjectRequests int64 `json:"objectRequests,omitempty"`
	ObjectBytes    int64 `json:"objectBytes,omitempty"`
	// Engine is what evaluated the query: columns or prometheus. Set at the root, and at the parts of
	// an expression that Prometheus' engine evaluated.
	Engine string `json:"engine,omitempty"`
	// Note explains a fallback, or reports what was narrowed or shared.
	Note  string   `json:"note,omitempty"`
	Parts []*Trace `json:"parts,omitempty"`
}

// Counts are what went through a part. Scalars are no series. What the selectors of a part count
// on top of this gets a field here, and is added up in countSelected.
type Counts struct {
	SeriesIn  int64 `json:"seriesIn,omitempty"` // from the parts below, or from the storage
	SeriesOut int64 `json:"seriesOut,omitempty"`
	Samples   int64 `json:"samples,omitempty"` // that the part itself read from the storage
	// Summarized and RolledUp count the samples that were read from chunk statistics and from rollups,
	// instead of being decoded. They can include samples just outside the windows.
	Summarized int64 `json:"summarized,omitempty"`
	RolledUp   int64 `json:"rolledUp,omitempty"`
	// Bytes is the size of the chunks and rollups that were decoded. The newest samples are in neither.
	Bytes int64 `json:"bytes,omitempty"`
}

// sources counts how the samples of a selector were read, as Counts does, and its series that were
// skipped, were computed by another selector, or had native histograms.
type sources struct{ summarized, rolledUp, bytes, skipped, shared, histograms int64 }

func (s *sources) add(x sources) {
	s.summarized += x.summarized
	s.rolledUp += x.rolledUp
	s.bytes += x.bytes
	s.skipped += x.skipped
	s.histograms += x.histograms
}

// Tracer notes what is done for a query. Nil: nobody wants to know. For one goroutine.
type Tracer struct {
	text  string
	clock clock.Clock
	at    *Trace // what is added is a part of it
	// pulls are the counts of the part whose node is being built; nil: none is.
	pulls *Counts
}

// NewTracer returns a Tracer that adds to root; text is that of the query.
func NewTracer(text string, c clock.Clock, root *Trace) *Tracer {
	return &Tracer{text: text, clock: c, at: root}
}

// Stage adds a stage that lasts until end is called. Stages that are added meanwhile become its children.
func (t *Tracer) Stage(name string) (stage *Trace, end func()) {
	if t == nil {
		return &Trace{}, func() {} // not allocated, because this function is inlined
	}
	return t.startStage(name)
}

func (t *Tracer) startStage(name string) (stage *Trace, end func()) {
	outer, start := t.at, t.clock.Now()
	stage = &Trace{Name: name}
	outer.Parts = append(outer.Parts, stage)
	t.at = stage
	return stage, func() {
		stage.Seconds = t.since(start)
		t.at = outer
	}
}

// parts returns what takes back all that is added to the trace from now on.
func (t *Tracer) parts() (forget func()) {
	if t == nil {
		return func() {}
	}
	in, n := t.at, len(t.at.Parts)
	return func() { in.Parts = in.Parts[:n] }
}

// current returns the part that is being built, or nil.
func (t *Tracer) current() *Trace {
	if t == nil {
		return nil
	}
	return t.at
}

func (t *Tracer) since(start time.Time) float64 { return t.clock.Now().Sub(start).Seconds() }

// Excerpt returns an expression as it stands in the query.
func (t *Tracer) Excerpt(expr parser.Expr) string {
	pos := expr.PositionRange()
	if pos.Start < 0 || pos.Start >= pos.End || int(pos.End) > len(t.text) {
		return expr.String()
	}
	return strings.TrimSpace(t.text[pos.Start:pos.End])
}

// buildMeasured is nodeOrFallback for a traced query. It adds the expression to the trace, and measures its node.
func (ev *evaluation) buildMeasured(expr parser.Expr, g grid, use usage) (node, error) {
	t := ev.q.Tracer
	outer, pulls, known := t.at, t.pulls, len(ev.selectors)
	m := &measured{t: t, part: &Trace{Name: partName(t.Excerpt(expr))}, outer: pulls, scalar: ast.TypeOf(expr) == parser.ValueTypeScalar}
	if why, is := ev.fallbacks[expr]; is {
		m.part.Engine, m.part.Note = "prometheus", why
	}
	outer.Parts = append(outer.Parts, m.part)
	t.at, t.pulls = m.part, &m.part.Counts
	var err error
	m.node, err = ev.nodeOrFallback(expr, g, use)
	t.at, t.pulls = outer, pulls
	for _, s := range ev.selectors[known:] {
		if s.part == nil { // it does not belong to a nested part
			s.part = m.part
		}
	}
	return m, err
}

// maxPartName limits the name of a part, in bytes, because it repeats the text of all parts below it.
const maxPartName = 2 << 10

func partName(text string) string {
	if len(text) <= maxPartName {
		return text
	}
	return strings.ToValidUTF8(text[:maxPartName], "") + "..."
}

// measured is a node whose work is noted.
type measured struct {
	node
	t      *Tracer
	part   *Trace
	outer  *Counts // of the part that pulls; nil: none does
	scalar bool
}

func (m *measured) next(ctx context.Context) ([]series, error) {
	start := m.t.clock.Now()
	batch, err := m.node.next(ctx)
	m.part.Seconds += m.t.since(start)
	if m.scalar {
		return batch, err
	}
	m.part.SeriesOut += int64(len(batch))
	if m.outer != nil {
		m.outer.SeriesIn += int64(len(batch))
	}
	return batch, err
}

// countSelected adds what the selectors have read to the parts that they belong to.
func (ev *evaluation) countSelected() {
	for _, s := range ev.selectors {
		if p := s.part; p != nil {
			p.SeriesIn += int64(s.series)
			p.Samples += s.read
			p.Summarized += s.sources.summarized
			p.RolledUp += s.sources.rolledUp
			p.Bytes += s.sources.bytes
			p.Note = cmp.Or(p.Note, s.savings())
		}
	}
}

// savings describes the work that narrowing and sharing have saved a selector.
func (s *selection) savings() string {
	var notes []string
	for _, m := range s.addedMatchers() {
		notes = append(notes, "narrowed: added "+partName(m.String()))
	}
	if n := s.sources.skipped; n > 0 {
		notes = append(notes, fmt.Sprintf("narrowed: skipped %d series that cannot match", n))
	}
	if n := s.sources.shared; n > 0 {
		notes = append(notes, fmt.Sprintf("shared: reused %d series of another selector", n))
	}
	return strings.Join(notes, "; ")
}
