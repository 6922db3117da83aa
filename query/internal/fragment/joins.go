package fragment

import (
	"context"
	"fmt"
	"maps"
	"math/bits"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/computed"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/partial"
	"github.com/strandline-db/strandline/query/internal/plan"
	"github.com/strandline-db/strandline/shard/model"
)

// joinState is the state of the joins of a fragment, if any, on the node that evaluates it.
//
// If a join replaces labels, two series of the large side can cause an error together, even
// if they are on different nodes. That is impossible if the remaining labels, the key, are unique.
type joinState struct {
	operands  computed.Set
	replaced  []string                // the labels that the joins copy from their operands
	relabeler *relabeler              // nil unless the fragment has label functions, whose result is then the key
	selected  map[uint64]joinedSeries // by the hash of the key
	keys      *joinKeyCache
	withName  func(labels.Labels) labels.Labels
	buf       []byte
}

// joinedSeries is a selected series of the large side.
type joinedSeries struct {
	model.Series // valid until the evaluation ends or restarts
	fingerprint  uint64
}

// joinKeyBytes is the approximate memory of an entry of joinState.selected.
const joinKeyBytes = 192

// newJoinState returns the state for a request, and its expression with the operands in place of the small sides.
func newJoinState(expr parser.Expr, req *partial.Request, keys *joinKeyCache) (*joinState, parser.Expr, error) {
	f := &joinState{selected: map[uint64]joinedSeries{}, keys: keys, withName: req.StoredLabels()}
	if !req.Relabels && len(req.Operands) == 0 {
		return f, expr, nil
	}
	analysis, ok := plan.AnalyzeFragment(expr, req)
	if !ok || len(analysis.Joins) != len(req.Operands) {
		return nil, nil, partial.ErrMalformed
	}
	if req.Relabels {
		var err error
		f.relabeler, err = newRelabeler(analysis.Relabels)
		return f, expr, err
	}
	replacements := map[parser.Expr]parser.Expr{}
	for i, j := range analysis.Joins {
		marker := computed.Marker(i)
		replacements[j.Operand] = computed.Selector(marker, j.Operand)
		f.operands = append(f.operands, computed.NewVector(marker, req, nil, req.Operands[i]))
		f.replaced = append(f.replaced, j.VectorMatching.Include...)
	}
	return f, ast.Replace(expr, replacements), nil
}

// changesLabels reports whether the labels of a result can differ from the stored ones in more than the reserved labels.
func (f *joinState) changesLabels() bool { return len(f.replaced) > 0 || f.relabeler != nil }

func (f *joinState) key(ls labels.Labels) uint64 {
	f.buf = f.buf[:0]
	ls.Range(func(l labels.Label) {
		if !plan.IsReserved(l.Name) && !slices.Contains(f.replaced, l.Name) {
			f.buf = model.AppendKeyLabel(f.buf, l.Name, l.Value)
		}
	})
	return model.HashKey(f.buf)
}

// cachedKey is like key, but decodes the labels of s only if their fingerprint is new.
func (f *joinState) cachedKey(fingerprint uint64, s interface{ Labels() labels.Labels }) uint64 {
	key, found := f.keys.get(fingerprint)
	if !found {
		key = f.key(s.Labels())
		f.keys.put(fingerprint, key)
	}
	return key
}

// storedKey returns the key of the results of a selected series.
func (f *joinState) storedKey(s joinedSeries) (uint64, error) {
	if f.relabeler == nil {
		return f.cachedKey(s.fingerprint, s.Series), nil
	}
	id := CombineHashes(s.fingerprint, 1) // a result with the same labels can have another key
	if key, found := f.keys.get(id); found {
		return key, nil
	}
	ls, err := f.relabeler.apply(s.Labels())
	if err != nil {
		return 0, err
	}
	key := f.key(ls)
	f.keys.put(id, key)
	return key, nil
}

// register records the keys of selected series, and fails unless they are unique.
func (f *joinState) register(list []model.Series) error {
	for i := 0; f.changesLabels() && i < len(list); i++ {
		s := joinedSeries{list[i], list[i].Fingerprint()}
		key, err := f.storedKey(s)
		if err != nil {
			return err
		}
		if other, ok := f.selected[key]; ok && other.fingerprint != s.fingerprint {
			return fmt.Errorf("%w: series differ only in labels that the expression replaces", errUnfit)
		}
		f.selected[key] = s
	}
	return nil
}

// storedLabels returns the labels of the selected series that a result series comes from.
func (f *joinState) storedLabels(ls labels.Labels) labels.Labels {
	if !f.changesLabels() {
		return f.withName(ls)
	}
	if s, ok := f.selected[f.key(ls)]; ok {
		return s.Labels()
	}
	return labels.EmptyLabels()
}

// resultSeries is the partial.Identified for a result series of a fragment.
type resultSeries struct {
	exec.Identity
	joins *joinState
}

// Fingerprint implements partial.Identified. If labels are replaced, those of the result do not identify the stored
// series.
func (s *resultSeries) Fingerprint() uint64 {
	result := s.Identity.Fingerprint()
	if !s.joins.changesLabels() {
		return result
	}
	return CombineHashes(result, s.joins.selected[s.joins.cachedKey(result, s.Identity)].fingerprint)
}

// Stored implements partial.Identified.
func (s *resultSeries) Stored() labels.Labels { return s.joins.storedLabels(s.Labels()) }

// finish adds the keys to a response, and subtracts the operands, which the querying node has counted.
func (f *joinState) finish(a *partial.Answer) {
	a.JoinKeys = slices.Collect(maps.Keys(f.selected))
	for _, v := range f.operands {
		points := v.SamplesRead()
		a.Cost.Add(partial.Cost{Series: -v.Len(), Samples: -points, SamplesRead: -points})
	}
}

// CombineHashes returns a hash of an ordered pair.
func CombineHashes(a, b uint64) uint64 { return bits.RotateLeft64(a, 7)*0x9e3779b97f4a7c15 + b }

// measureJoins counts the series that the large side and the operands of a fragment select.
func measureJoins(ctx context.Context, reader model.Reader, stmt *parser.EvalStmt, req *partial.Request) (*partial.Answer, error) {
	analysis, ok := plan.AnalyzeFragment(stmt.Expr, req)
	if !ok || len(analysis.Joins) == 0 {
		return nil, partial.ErrMalformed
	}
	var reqs []*model.SelectRequest
	add := func(expr parser.Expr) {
		side := *stmt
		side.Expr = expr
		minT, maxT := promql.FindMinMaxTime(&side)
		for _, ms := range parser.ExtractSelectors(expr) {
			reqs = append(reqs, &model.SelectRequest{MinT: minT, MaxT: maxT, Matchers: slices.Clone(ms), MaxSeries: req.MaxSeries})
		}
	}
	add(analysis.Joins[len(analysis.Joins)-1].Large)
	for _, j := range analysis.Joins {
		add(j.Operand)
	}
	streams, err := reader.SelectStreams(ctx, reqs, model.StreamOptions{})
	if err != nil {
		return nil, err
	}
	defer model.CloseStreams(streams)
	out := &partial.Answer{}
	count := &out.Cost.Series
	for i, stream := range streams {
		if err := stream.Each(ctx, reqs[i], func(list []model.Series) { *count += int64(len(list)) }); err != nil {
			return nil, err
		}
		count = &out.Cost.OperandSeries
	}
	return out, nil
}
