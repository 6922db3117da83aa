package ingest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/relabeler"
	"github.com/strandline-db/strandline/server/pushgroups"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// pushTimeSeries determines the labels of pushgroups.TimeMetric. They are those of the path, and any from the body that the
// scope of the sender requires.
type pushTimeSeries struct {
	scope *scope.Scope
	key   []byte // with only the labels of the path

	// These have the labels to which the scope refers, and which neither the path nor the scope sets.
	inBody  map[string]string // the first value in the body, or the empty string
	differs map[string]bool   // whether the body has several values
}

func newPushTimeSeries(within *scope.Scope) *pushTimeSeries {
	return &pushTimeSeries{scope: within, inBody: map[string]string{}, differs: map[string]bool{}}
}

// setPathLabels sets the labels that a text adds to every series.
func (s *pushTimeSeries) setPathLabels(out *textBatch) {
	var key seriesKey
	out.keys.build(&key, []labels.Label{{Name: metricName, Value: pushgroups.TimeMetric}})
	s.key = key.bytes

	for _, m := range slices.Concat(slices.Concat(s.scope.Unions()...)...) {
		if s.value(m.Name) == "" {
			s.inBody[m.Name] = ""
		}
	}
}

// value returns the value of a label that the path or the scope sets, or the empty string.
func (s *pushTimeSeries) value(name string) string {
	if value := model.KeyValue(s.key, name); len(value) > 0 {
		return string(value)
	}
	return s.scope.Fixed().Get(name)
}

// observe records the labels in a part of the body.
func (s *pushTimeSeries) observe(b *model.Batch) {
	for name := range s.inBody {
		for i := range b.Series {
			value := model.KeyValue(b.Series[i].Key, name)
			if s.inBody[name] == "" {
				s.inBody[name] = string(value)
			} else if len(value) > 0 && string(value) != s.inBody[name] {
				s.differs[name] = true
			}
		}
	}
}

// keyWith returns the key with some labels from the body.
func (s *pushTimeSeries) keyWith(names []string) []byte {
	all := labels.NewBuilder(model.KeyLabels(s.key))
	for _, name := range names {
		all.Set(name, s.inBody[name])
	}
	return model.AppendKey(nil, all.Labels())
}

// allowedKey returns the key with only those labels from the body that isAllowed requires, or nil if they do not suffice.
func (s *pushTimeSeries) allowedKey(isAllowed func(key []byte) bool) []byte {
	if isAllowed(s.key) {
		return s.key
	}

	added := slices.Sorted(maps.Keys(s.inBody))
	added = slices.DeleteFunc(added, func(name string) bool { return s.differs[name] || s.inBody[name] == "" })
	if !isAllowed(s.keyWith(added)) {
		return nil
	}

	for i := len(added) - 1; i >= 0; i-- {
		if fewer := slices.Concat(added[:i], added[i+1:]); isAllowed(s.keyWith(fewer)) {
			added = fewer
		}
	}
	return s.keyWith(added)
}

// missingLabels returns the labels that would bring the series into the scope if the path had them. It returns nil if none
// would, for example because the scope excludes the metric name.
func (s *pushTimeSeries) missingLabels() (missing []string) {
	fails := func(m *labels.Matcher) bool { return !m.Matches(s.value(m.Name)) }
	alwaysFails := func(m *labels.Matcher) bool { return fails(m) && s.value(m.Name) != "" }

	for _, union := range s.scope.Unions() {
		if slices.ContainsFunc(union, func(ms []*labels.Matcher) bool { return !slices.ContainsFunc(ms, fails) }) {
			continue
		}

		i := slices.IndexFunc(union, func(ms []*labels.Matcher) bool { return !slices.ContainsFunc(ms, alwaysFails) })
		if i < 0 {
			return nil
		}
		for _, m := range union[i] {
			if fails(m) && !slices.Contains(missing, m.Name) {
				missing = append(missing, m.Name)
			}
		}
	}
	return missing
}

// pushTimeKey returns the key of the push time, or nil if the push has none or must be rejected.
func (r *Request) pushTimeKey(s *pushTimeSeries, hasBody bool) ([]byte, error) {
	if err := model.CheckKey(s.key); err != nil {
		r.Reject(s.key, err)
		return nil, r.rejections()
	}
	if s.scope == nil {
		return s.key, nil
	}

	relabeled := func(key []byte) []byte { return r.h.KeyAfterRelabeling(r.beforeRules.policy.Key(key)) }
	key := s.allowedKey(func(key []byte) bool { return r.afterRules.policy.Key(relabeled(key)) != nil })
	if key != nil || relabeled(s.key) == nil {
		return key, nil
	}

	// An alert on the age of this group would never fire.
	if missing := s.missingLabels(); len(missing) > 0 && r.push != nil {
		return nil, fmt.Errorf("%s would be outside the scope of this client, because the series of the push do not have one value of %s; "+
			"add /%s/<value> to the path; the samples are stored once, but the group is %w",
			pushgroups.TimeMetric, strings.Join(missing, " and "), strings.Join(missing, "/<value>/"), errRefused)
	}

	// The client did not send this series, so it fails only a push that has no other.
	if !hasBody {
		r.Reject(s.key, relabeler.ErrOutOfScope)
	}
	return nil, r.rejections()
}

// storePushTime stores the time of a push that has succeeded. As in the Pushgateway, it replaces a push time in the body.
func (r *Request) storePushTime(b *model.Batch) error {
	if _, err := r.Append(b); err != nil {
		return err
	}
	rejection := r.rejections()
	if rejection == nil || r.push == nil {
		return rejection
	}

	ctx, cancel := context.WithTimeout(r.Context(), r.h.o.RequestTimeout)
	defer cancel()
	if err := r.h.o.PushGroups.RemovePushTime(ctx, r.push); err != nil {
		return err
	}
	return fmt.Errorf("%w; the push is stored without %s", rejection, pushgroups.TimeMetric)
}
