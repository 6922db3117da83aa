package app

import (
	"context"
	"errors"
	"time"

	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model"
)

// setRetentionRules passes the configured rules to the storage.
func (s *services) setRetentionRules(rules []model.RetentionRule) {
	if err := s.store.db.SetRetentionRules(context.Background(), rules); err != nil {
		s.env.log.Error("failed to apply retention-rules; the previous rules stay in effect", "err", err)
	}
}

// previewRetention serves /api/v1/admin/retention/dry_run. current has the settings in effect.
func (s *storage) previewRetention(ctx context.Context, current *config.Config, p *api.RetentionProposal) (_ *api.RetentionPreview, err error) {
	var retention time.Duration // 0: the configured one
	if p.Retention != "" {
		d, err := commonmodel.ParseDuration(p.Retention)
		if err != nil {
			return nil, api.BadParam("retention", err)
		}
		retention = orNegative(time.Duration(d))
	}
	rules := current.RetentionRules
	if p.Rules != "" {
		if rules, err = current.ParseRetentionRules(p.Rules); err != nil {
			return nil, api.BadParam("rules", err)
		}
	}
	effects, err := s.db.PreviewRetention(ctx, s.reader(), retention, rules)
	if errors.Is(err, engine.ErrBadRule) {
		return nil, api.BadParam("rules", err)
	}
	if err != nil {
		return nil, err
	}
	out := &api.RetentionPreview{}
	for i, e := range effects {
		r := api.RulePreview{Keep: "0", MatchedSeries: e.Matched, Series: e.Series, Samples: e.Samples, Bytes: e.Bytes, Downsampled: e.Downsampled}
		if i < len(rules) {
			r.Match = e.Rule.Selector()
		}
		if e.Rule.Keep > 0 {
			r.Keep, r.Cutoff = commonmodel.Duration(e.Rule.Keep).String(), new(time.UnixMilli(e.Cutoff).UTC())
		}
		if e.Rule.DownsampleAfter > 0 {
			r.DownsampleAfter = commonmodel.Duration(e.Rule.DownsampleAfter).String()
		}
		out.Rules = append(out.Rules, r)
	}
	return out, nil
}
