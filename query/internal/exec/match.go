package exec

import (
	"cmp"
	"context"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// join is an arithmetic or comparison operator between two vectors. It holds the "one" side of the
// matching and streams the "many" side, which is the left one in one-to-one matching. Labels are
// processed once per pair of series. Once the matching is known to fail, it returns no more series, but
// reads the rest to find the error that Prometheus reports.
type join struct {
	ev        *evaluation
	e         *parser.BinaryExpr
	g         grid
	op        operator
	many, one node
	swap      bool // the many side is on the right
	narrowing narrowing

	signature *projection
	kept      *projection // the labels that the result has from the many side
	included  *projection // and from the one side
	// dropsSignature is set if the signature has a label that is dropped with the metric name. Different
	// groups can then have the same result.
	dropsSignature bool

	started bool
	numbers table // of the groups, by signature
	groups  []matchGroup
	ones    [][]series    // memory for the first series of each group
	copies  slab[float64] // and for their values
	held    int64         // samples in groups
	gaps    int64         // see evaluation.gaps
	bytes   int64         // charged for groups and seen
	notes   annotations.Annotations
	seen    *labelSteps // of the results, unless one-to-one matching already makes them unique
	errors  matchErrors

	labelBytes    int64 // of the series in groups
	droppedLabels bool  // some of those series have only their included labels; see dropLabels

	rest, out []series     // rest is what remains of the last batch of the many side
	batch     budget.Meter // for out
	scratch   floatHistogram
}

// labelShare is the inverse of the share of a read's free memory in which a join keeps all labels of its one side.
const labelShare = 16

// matchGroupBytes is the charge for a group besides its series.
const matchGroupBytes = 32

// matchGroup is the series of the one side that have the same signature.
type matchGroup struct {
	ones    []series // with only the included labels, once the one side has been read
	present stepSet  // where they have values; maintained only if there are several
	matched stepSet  // where one has matched, in one-to-one matching
}

func (ev *evaluation) newJoin(e *parser.BinaryExpr, left, right node, op operator, g grid) (node, error) {
	m := e.VectorMatching
	j := &join{ev: ev, e: e, g: g, op: op, many: left, one: right, swap: m.Card == parser.CardOneToMany,
		numbers: ev.newTable(), seen: ev.newLabelSteps()}
	j.signature = ev.newProjection(newSignature(m))
	j.kept = ev.newProjection(resultLabels(e))
	j.included = ev.newProjection(groupingOf(m.Include, false))
	j.dropsSignature = j.signature.by.keepsNames() && !filters(e)
	if j.swap {
		j.many, j.one = right, left
	}
	j.narrowing, j.batch.Read = ev.planNarrowing(e), ev.read
	return j, nil
}

// resultLabels selects the labels that the result of a join has from its many side.
func resultLabels(e *parser.BinaryExpr) grouping {
	m := e.VectorMatching
	by := groupingOf(m.Include, true)
	if m.Card == parser.CardOneToOne {
		by = groupingOf(m.MatchingLabels, !m.On)
	}
	if filters(e) {
		return by
	}
	return by.intersect(grouping{names: reserved, without: true})
}

func (j *join) traits() traits {
	return traits{repeats: true, alike: j.included.by.keepsNames() || filters(j.e) && j.many.traits().alike}
}

func (j *join) next(ctx context.Context) ([]series, error) {
	if !j.started {
		if err := j.readOneSide(ctx); err != nil {
			return nil, err
		}
	}
	for {
		more, err := j.matchBatch(ctx)
		switch {
		case j.errors.err != nil && exceedsLimit(err):
			return nil, j.errors.err
		case err != nil:
			return nil, err
		case !more:
			return nil, j.finish()
		}
		if out := withValues(j.out); len(out) > 0 && j.errors.err == nil {
			return out, nil
		}
	}
}

// matchBatch replaces j.out with the results for the next series of the many side, if there are more.
func (j *join) matchBatch(ctx context.Context) (more bool, err error) {
	clear(j.out)
	j.out = j.out[:0]
	j.batch.ReleaseTo(0)
	if len(j.rest) == 0 {
		if j.rest, err = j.many.next(ctx); err != nil || len(j.rest) == 0 {
			return false, err
		}
	}
	// A series has a result for each series of its group, so a batch can grow many times over.
	for ; len(j.rest) > 0 && j.batch.Bytes() < batchBytes; j.rest = j.rest[1:] {
		if err := j.match(&j.rest[0]); err != nil {
			return false, err
		}
	}
	return true, done(ctx)
}

// finish releases the one side, and returns the error of the matching.
func (j *join) finish() error {
	j.ev.note(j.notes)
	j.ev.held -= j.held
	j.ev.gaps -= j.gaps
	j.ev.release(j.bytes)
	err := j.finalError()
	j.numbers.release()
	j.seen.release()
	j.ev.pools.matchGroups.put(j.groups)
	j.ev.pools.series.put(j.out)
	for _, chunk := range j.ones {
		j.ev.pools.series.put(chunk)
	}
	*j = join{ev: j.ev, e: j.e, many: j.many, included: j.included, seen: j.seen, started: true}
	return err
}

func (j *join) readOneSide(ctx context.Context) (err error) {
	j.started = true
	if err := j.narrowing.narrowHeld(ctx); err != nil {
		return err
	}
	held, gaps, bytes := j.ev.held, j.ev.gaps, j.ev.memory.Bytes()
	read := func() error { return each(ctx, j.one, j.addOne) }
	if j.swap {
		err = read()
	} else {
		j.notes, err = j.ev.collectNotes(read)
		err = firstFailure(ctx, err, j.many)
	}
	if err != nil {
		return err
	}
	for k := range j.groups {
		if err := j.reduce(&j.groups[k]); err != nil {
			return err
		}
	}
	j.held, j.gaps, j.bytes = j.ev.held-held, j.ev.gaps-gaps, j.ev.memory.Bytes()-bytes
	j.errors.sortSteps()
	if len(j.errors.steps) > 0 { // even a series that matches nothing makes the duplicates an error
		return nil
	}
	return j.narrowing.narrowStreamed(ctx, j.numbers.has)
}

func (j *join) addOne(s *series) error {
	k, isNew := j.numbers.number(j.signature.of(s))
	if isNew {
		if err := j.ev.charge(matchGroupBytes); err != nil {
			return err
		}
		j.groups = j.ev.pools.matchGroups.append(j.groups, matchGroup{ones: j.roomForOne()})
	}
	g := &j.groups[k]
	if !isNew {
		if len(g.present.words) == 0 {
			g.present.addSeries(&g.ones[0])
		}
		if err := j.removeDuplicates(g, s); err != nil || len(s.vals) == 0 {
			return err
		}
		g.present.addSeries(s)
	}
	j.dropLabels(s)
	if err := j.ev.retain(s); err != nil {
		return err
	}
	g.ones = append(g.ones, s.cloneFrom(&j.copies))
	return nil
}

// roomForOne returns an empty slice with a capacity of one series, which is all that most groups need.
func (j *join) roomForOne() []series {
	if n := len(j.ones); n == 0 || len(j.ones[n-1]) == cap(j.ones[n-1]) {
		j.ones = append(j.ones, j.ev.pools.series.get(1<<min(2*n, minPooledBits+2)))
	}
	chunk := &j.ones[len(j.ones)-1]
	n := len(*chunk)
	*chunk = (*chunk)[:n+1]
	return (*chunk)[n : n : n+1]
}

// dropLabels reduces the labels of a series of the one side early, once those of the previous series have used
// their share of the memory. Only the error about duplicates needs the other labels.
func (j *join) dropLabels(s *series) {
	j.ev.detach(s)
	j.labelBytes += int64(max(len(s.key), int(s.lbls.ByteSize())))
	if !j.ev.keepsLabels && j.labelBytes > j.ev.read.Remaining()/labelShare {
		j.droppedLabels = true
		j.keepIncluded(s)
	}
}

// keepIncluded removes the labels of s that the result does not have from the one side.
func (j *join) keepIncluded(s *series) {
	j.included.of(s)
	reduced := j.included.selected(s)
	reduced.from = s.from
	reduced.vals = s.vals
	reduced.hists = s.hists
	*s = reduced
}

// reduce leaves only the included labels in the series of a group. It merges those that then take turns,
// such as the results of topk, so that they need only one pass.
func (j *join) reduce(g *matchGroup) (err error) {
	for i := range g.ones {
		j.keepIncluded(&g.ones[i])
	}
	if len(g.ones) > 1 {
		g.ones, err = j.ev.merge(g.ones, j.g)
	}
	return err
}

// match appends the results for a series of the many side to j.out.
func (j *join) match(s *series) error {
	j.checkDuplicates(s)
	number, found := j.numbers.get(j.signature.of(s))
	if !found {
		return nil
	}
	g := &j.groups[number]
	j.kept.of(s)
	for k := range g.ones {
		many, one := *s, g.ones[k]
		many.clip(one.from, one.to())
		if one.clip(many.from, many.to()); len(many.vals) == 0 {
			continue
		}
		out := j.kept.extended(s, &g.ones[k])
		out.from = many.from
		out.vals = many.vals
		j.checkMatch(g, out.fingerprint(), &many, &one)
		if len(g.ones) > 1 || many.hists != nil || one.hists != nil { // s is still needed
			out.vals = make([]float64, len(many.vals))
		}
		left, right := &many, &one
		if j.swap {
			left, right = right, left
		}
		if left.hists == nil && right.hists == nil {
			j.values(out.vals, left.vals, right.vals)
		} else if err := j.histogramValues(&out, left, right); err != nil {
			return err
		}
		j.out = j.ev.pools.series.append(j.out, out)
		matched := stepSetBytes(len(out.vals))
		j.bytes += int64(matched)
		if err := cmp.Or(j.ev.charge(matched), j.batch.Add(out.bytes())); err != nil {
			return err
		}
	}
	return nil
}

// values applies the operator where both operands have a value. out may be one of them.
func (j *join) values(out, left, right []float64) {
	out, right = out[:len(left)], right[:len(left)]
	op, returnBool := j.e.Op, j.e.ReturnBool
	for i, l := range left {
		switch r := right[i]; {
		case isAbsent(l) || isAbsent(r):
			out[i] = absent
		case op == parser.MUL: // the most frequent operators avoid the call
			out[i] = l * r
		case op == parser.DIV:
			out[i] = l / r
		default:
			v, keep := j.op(l, r)
			if returnBool {
				v = truth(keep)
			} else if !keep {
				v = absent
			}
			out[i] = v
		}
	}
}
