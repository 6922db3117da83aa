package shard

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/shard/model"
)

// LabelNames returns the sorted names of the labels of matching series.
func (s *Shard) LabelNames(ctx context.Context, req *model.SelectRequest) ([]string, error) {
	set := map[string]struct{}{}
	err := s.querier.eachKey(ctx, req, func(key []byte) {
		for len(key) > 0 {
			name, _, rest, ok := model.NextKeyLabel(key)
			if !ok {
				return
			}
			if _, seen := set[string(name)]; !seen {
				set[string(name)] = struct{}{}
			}
			key = rest
		}
	})
	return sortedKeys(set), err
}

// LabelValues returns the sorted values of one label of matching series.
func (s *Shard) LabelValues(ctx context.Context, name string, req *model.SelectRequest) ([]string, error) {
	set := map[string]struct{}{}
	err := s.querier.eachKey(ctx, req, func(key []byte) {
		v := model.KeyValue(key, name)
		if _, seen := set[string(v)]; v != nil && !seen {
			set[strings.Clone(string(v))] = struct{}{}
		}
	})
	return sortedKeys(set), err
}

// eachKey calls fn with the key of every series that Select would return, once or more.
func (q *querier) eachKey(ctx context.Context, req *model.SelectRequest, fn func(key []byte)) (err error) {
	sel := q.hold().fix([]*model.SelectRequest{req}, false)[0]
	defer func() { err = cmp.Or(err, sel.Close()) }()
	m, err := sel.Find(ctx)
	if err != nil {
		return err
	}
	if sel.pieces = sel.found.chunks(); req.Allows(m.All) != nil { // then series must be counted
		sel.pieces = []found{sel.found}
	}
	for i := range sel.pieces {
		series, err := sel.Piece(ctx, i)
		if err != nil {
			return err
		}
		for _, x := range series {
			fn(x.Key())
		}
	}
	return nil
}

func sortedKeys(set map[string]struct{}) []string {
	out := make([]string, 0, len(set))
	for k := range set {
		out = append(out, k)
	}
	slices.Sort(out)
	return out
}
