package rules

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules/internal/selfquery"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// localResendDelay is the maximum resend delay of a local group. It is short because some of its alerts end by expiring.
	localResendDelay = 15 * time.Second
	// localWriteTimeout keeps the writes of a local group within its interval while the storage is unavailable.
	localWriteTimeout = time.Second
)

// localOptions returns the options of a local group, which needs no lease, no stored state and no memory budget.
func localOptions(shared *Options, s *GroupSpec) *Options {
	var queries []string
	for _, r := range s.Rules {
		queries = append(queries, r.Query)
	}
	o := &Options{
		Query:    selfquery.New(shared.Gatherer, shared.Target, queries).Query,
		Appender: localAppender{shared}, Notifier: shared.Notifier, Relay: shared.Relay,
		ExternalURL: shared.ExternalURL, ExternalLabels: shared.ExternalLabels,
		ResendDelay: min(shared.ResendDelay, localResendDelay), OutageTolerance: shared.OutageTolerance,
		Clock: shared.Clock, Logger: shared.Logger,
	}
	o.EnsureDefaults()
	return o
}

// localAppender applies localWriteTimeout. It discards the series on a standby, which stores only those of its primary.
type localAppender struct{ shared *Options }

// Append implements Appender.
func (a localAppender) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	if a.shared.StandbyRules() != nil {
		return model.AppendResult{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, localWriteTimeout)
	defer cancel()
	return a.shared.Appender.Append(ctx, b)
}

// merge adds the alerts that another node reports for the same local group.
func (r *groupReport) merge(other *groupReport) {
	r.Alerts = mergeAlerts(r.Alerts, other.Alerts)
	for _, theirs := range other.Group.Rules {
		added := asAlertingRule(theirs)
		for i, ours := range r.Group.Rules {
			rule := asAlertingRule(ours)
			if rule.Name != added.Name {
				continue
			}
			rule.Alerts = mergeAlerts(rule.Alerts, added.Alerts)
			if added.State == Firing.String() || added.State == Pending.String() && rule.State != Firing.String() {
				rule.State = added.State
			}
			r.Group.Rules[i] = rule
		}
	}
}

// asAlertingRule returns an element of the ruleList of a local group, which has only alerting rules.
func asAlertingRule(element any) alertingJSON {
	rule, _ := element.(alertingJSON)
	if encoded, remote := element.(json.RawMessage); remote {
		_ = json.Unmarshal(encoded, &rule) // it was part of a valid response
	}
	return rule
}

// mergeAlerts returns the alerts of both lists. Of two with the same labels, it keeps the one that has been active longer.
func mergeAlerts(list, added []alertJSON) []alertJSON {
	for _, a := range added {
		i := slices.IndexFunc(list, func(b alertJSON) bool { return labels.Equal(a.Labels, b.Labels) })
		if i < 0 {
			list = append(list, a)
		} else if a.ActiveAt.Before(list[i].ActiveAt) {
			list[i] = a
		}
	}
	return list
}
