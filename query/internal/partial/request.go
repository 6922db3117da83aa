package partial

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/wal/varint"
)

// Op is an aggregation that can be done in parts.
type Op uint8

// The aggregations, with their numbers on the wire.
const (
	Sum Op = iota + 1
	Avg
	Min
	Max
	Count
	Group
	TopK    // requires Request.Extended
	BottomK // requires Request.Extended
	// Collect returns the series of the expression unchanged, as Answer.Candidates. It requires Request.Numbered.
	Collect
	// Absent is for a call of absent or absent_over_time, which has a value where it has one on every node. It requires
	// Request.Numbered.
	Absent
)

// Limits of a request.
const (
	MaxK        = 10_000
	MaxOperands = 4
)

// Ranks reports whether the operation selects series by value, instead of combining them.
func (o Op) Ranks() bool { return o == TopK || o == BottomK }

// Aggregates reports whether the operation is an aggregation operator of PromQL.
func (o Op) Aggregates() bool { return o <= BottomK }

// hasCandidates reports whether the result consists of series instead of groups.
func (o Op) hasCandidates() bool { return o.Ranks() || o == Collect }

func (o Op) String() string {
	return [...]string{Sum: "sum", Avg: "avg", Min: "min", Max: "max", Count: "count", Group: "group", TopK: "topk", BottomK: "bottomk",
		Collect: "collect", Absent: "absent"}[o]
}

// maxSteps is the most steps of a request; the HTTP API allows 11,000.
const maxSteps = 1 << 20

// Starts specifies how counter functions use start timestamps. Version 0.8.0 would compute them differently, and rejects a
// request with any value but DefaultStarts.
type Starts uint8

// The values are part of the format.
const (
	DefaultStarts Starts = iota // as UseStarts; the request has no counter function, or is from version 0.8.0
	UseStarts
	IgnoreStarts
)

// Request asks for an aggregation over an expression that can be worked out for each
// series by itself.
type Request struct {
	Op Op
	// Grouping are the labels of by or without, sorted.
	Grouping []string
	Without  bool
	// Text is the query up to the end of the expression, with spaces before it in place of
	// what is not part of it, so that positions in it are those in the query.
	Text string
	// Start, End and Step are those of the query; Step 0: an instant. The times are Plain.
	Start, End time.Time
	Step       time.Duration
	// Once: only the first step counts, the others are like it.
	Once     bool
	Lookback time.Duration
	Starts   Starts
	// Metric is the name of all series if the expression drops names; it then must not
	// meet series that would become one.
	Metric string
	// ReplicaLabel is that of pairs of senders, whose series are to be read as one: a node
	// that can't tell that it has both senders' must have no series with it. "": series
	// are read as they are stored.
	ReplicaLabel string
	// MaxSeries is the most series that a node may select. 0: no limit.
	MaxSeries int
	// Allowance is the most samples that a node may read. 0: no limit.
	Allowance int64
	// Scope restricts the series; see scope.Scope.String.
	Scope string
	// Trace requests Cost.Sources.
	Trace bool
	// Objects allows the node to wait for the object store, and implies Trace. It is set only after a node
	// has reported that it needs to, so that the query first frees its slot for local data.
	Objects bool
	// Histograms allows sums of native histograms. The query engine always sets it.
	Histograms bool
	// SkipBuckets limits these sums to the count and the sum. It is ignored unless Histograms is set.
	SkipBuckets bool

	// Extended selects version 5, which all nodes must support. The groups of the response then contain
	// only the steps from their first value to their last. The fields below require it.
	Extended bool
	// K is the parameter of TopK and BottomK.
	K int
	// Operands has the result of the small side of each join in Text, outermost first.
	Operands [][]*Series
	// Measure requests only Cost.Series and Cost.OperandSeries, without reading samples.
	Measure bool

	// Numbered selects version 8, the only one that the query engine sends or evaluates. It requires Extended, and the fields
	// below require it. The response must be encoded with SentLabels and decoded with ReceivedLabels.
	Numbered bool
	// Session identifies the querying engine if it repeats the request, and is otherwise 0.
	Session uint64
	// Known lists the dictionaries that it has from the previous responses of all nodes.
	Known []DictionaryID
	// MaxBytes is the memory above which a partial result is unfit. 0: no limit.
	MaxBytes int64
	// Relabels is set if Text calls label_replace or label_join outside of operands. The response then has JoinKeys.
	Relabels bool
}

// RequiresNumbered reports whether the request cannot be encoded unless Numbered is set.
func (r *Request) RequiresNumbered() bool { return !r.Op.Aggregates() || r.Relabels }

// StoredLabels returns a function that restores the metric name to the labels of a result series. The
// function is not safe for concurrent use.
func (r *Request) StoredLabels() func(labels.Labels) labels.Labels {
	b := labels.NewBuilder(labels.EmptyLabels())
	return func(ls labels.Labels) labels.Labels {
		if r.Metric == "" {
			return ls
		}
		b.Reset(ls)
		return b.Set(commonmodel.MetricNameLabel, r.Metric).Labels()
	}
}

// String returns the aggregation as PromQL.
func (r *Request) String() string {
	if !r.Op.Aggregates() {
		return strings.TrimSpace(r.Text)
	}
	op := r.Op.String()
	if r.Without {
		op += " without (" + strings.Join(r.Grouping, ", ") + ") "
	} else if len(r.Grouping) > 0 {
		op += " by (" + strings.Join(r.Grouping, ", ") + ") "
	}
	if r.Op.Ranks() {
		return fmt.Sprintf("%s(%d, %s)", op, r.K, strings.TrimSpace(r.Text))
	}
	return op + "(" + strings.TrimSpace(r.Text) + ")"
}

// Steps is how many points a group has at most.
func (r *Request) Steps() int {
	if r.Once || r.Step == 0 {
		return 1
	}
	return int((r.End.UnixMilli()-r.Start.UnixMilli())/r.Step.Milliseconds()) + 1
}

// Plain tells whether Prometheus' engine takes a time for the millisecond that it lies in.
// It counts nanoseconds, which overflow before 1678 and after 2262, and rounds up before 1970.
func Plain(t time.Time) bool { return t.UnixNano()/int64(time.Millisecond) == t.UnixMilli() }

// Append encodes the request.
func (r *Request) Append(dst []byte) []byte {
	if r.Numbered {
		dst = binary.LittleEndian.AppendUint64(append(dst, numberedVersion), r.Session)
		dst = putUvarint(putUvarint(dst, uint64(r.MaxBytes)), uint64(len(r.Known)))
		for _, id := range r.Known {
			dst = putUvarint(binary.LittleEndian.AppendUint64(dst, id.Epoch), uint64(id.Len))
		}
	}
	if r.Starts != DefaultStarts {
		dst = append(dst, startsVersion, byte(r.Starts))
	}
	if r.Scope != "" {
		dst = putString(append(dst, scopedVersion), r.Scope)
	}
	dst = append(dst, versionOf(r.Trace, r.Objects, r.Histograms, r.Extended), byte(r.Op))
	dst = putBools(dst, r.Without, r.Once, r.Starts != IgnoreStarts)
	if r.Histograms || r.Extended {
		dst = putBools(dst, r.Trace, r.SkipBuckets, r.Objects)
	}
	dst = putUvarint(dst, uint64(len(r.Grouping)))
	for _, name := range r.Grouping {
		dst = putString(dst, name)
	}
	dst = putTime(putTime(putString(dst, r.Text), r.Start), r.End)
	dst = putUvarint(putUvarint(dst, uint64(r.Step)), uint64(r.Lookback))
	dst = putUvarint(putString(putString(dst, r.Metric), r.ReplicaLabel), uint64(r.MaxSeries))
	if r.Extended {
		dst = putUvarint(putUvarint(putBools(dst, r.Measure, r.Relabels, false), uint64(r.K)), uint64(len(r.Operands)))
		for _, operand := range r.Operands {
			dst = putSeries(dst, operand, putBothLabels)
		}
	}
	return putLast(dst, r.Allowance)
}

// ParseRequest decodes a request. The error is ErrMalformed.
func ParseRequest(b []byte) (*Request, error) {
	b, numbered := bytes.CutPrefix(b, []byte{numberedVersion})
	if !numbered {
		return parseRequest(b, BottomK)
	}
	d := &decoder{Reader: varint.Reader{B: b}}
	session, maxBytes := d.uint64(), int64(d.Uvarint())
	var known []DictionaryID
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		known = append(known, DictionaryID{d.uint64(), d.between(0, math.MaxInt32)})
	}
	r, err := parseRequest(d.B, Absent)
	if err != nil {
		return nil, err
	}
	if d.Bad || maxBytes < 0 || !r.Extended || r.RequiresNumbered() && len(r.Operands) > 0 {
		return nil, ErrMalformed
	}
	r.Numbered = true
	r.Session = session
	r.Known = known
	r.MaxBytes = maxBytes
	return r, nil
}

// parseRequest decodes a request that is not numbered, and accepts the operations up to lastOp.
func parseRequest(b []byte, lastOp Op) (*Request, error) {
	starts := DefaultStarts
	if len(b) > 1 && b[0] == startsVersion {
		starts = Starts(b[1])
		if starts != UseStarts && starts != IgnoreStarts {
			return nil, ErrMalformed
		}
		b = b[2:]
	}

	d, scope := &decoder{Reader: varint.Reader{B: b}}, ""
	if len(b) > 0 && b[0] == scopedVersion {
		d.Byte()
		if scope = d.string(); scope == "" {
			return nil, ErrMalformed
		}
	}
	v, err := d.version()
	if err != nil {
		return nil, err
	}
	r := &Request{Op: Op(d.Byte()), Scope: scope, Starts: starts, Trace: v >= tracedVersion, Objects: v >= objectsVersion, Histograms: v >= histogramVersion}
	r.Without, r.Once, _ = d.bools()
	if r.Histograms {
		r.Trace, r.SkipBuckets, r.Objects = d.bools()
	}
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		r.Grouping = append(r.Grouping, d.string())
	}
	r.Text = d.string()
	r.Start = d.time()
	r.End = d.time()
	r.Step = time.Duration(d.Uvarint())
	r.Lookback = time.Duration(d.Uvarint())
	r.Metric = d.string()
	r.ReplicaLabel = d.string()
	r.MaxSeries = int(d.Uvarint())
	r.Extended = v >= extendedVersion
	if r.Extended && (r.Step == 0 || r.Step >= time.Millisecond) {
		r.Measure, r.Relabels, _ = d.bools()
		r.K = d.between(0, MaxK)
		for range d.between(0, MaxOperands) {
			r.Operands = append(r.Operands, d.series(r.Steps()))
		}
	}
	r.Allowance = d.last()
	if err := d.end(); err != nil {
		return nil, err
	}
	switch {
	case r.Op < Sum || r.Op > lastOp, r.Op.Ranks() != (r.K > 0), !slices.IsSorted(r.Grouping), r.Lookback <= 0, r.MaxSeries < 0,
		r.Step < 0, r.Step > 0 && r.Step < time.Millisecond, r.End.Before(r.Start),
		r.Step == 0 && !r.End.Equal(r.Start), !Plain(r.Start), !Plain(r.End):
		return nil, ErrMalformed
	case r.Step > 0 && uint64(r.End.UnixMilli()-r.Start.UnixMilli())/uint64(r.Step.Milliseconds()) >= maxSteps:
		return nil, fmt.Errorf("%w: too many steps", ErrMalformed)
	}
	return r, nil
}

// group returns the labels of the group that a series belongs to, as Prometheus' engine does.
func (r *Request) group(b *labels.Builder, of labels.Labels) labels.Labels {
	switch {
	case r.Without:
		b.Reset(of)
		return b.Del(r.Grouping...).Labels()
	case len(r.Grouping) > 0:
		b.Reset(of)
		return b.Keep(r.Grouping...).Labels()
	}
	return labels.EmptyLabels()
}

// groupKey appends to buf what tells the series' group from others.
func (r *Request) groupKey(buf []byte, of labels.Labels) []byte {
	switch {
	case r.Without:
		return of.BytesWithoutLabels(buf, r.Grouping...)
	case len(r.Grouping) > 0:
		return of.BytesWithLabels(buf, r.Grouping...)
	}
	return buf[:0]
}
