package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/config"
)

// RetentionSettings converts the settings that were given to those of the engine, in which a negative value
// means no limit.
func RetentionSettings(c config.RetentionSettings) engine.RetentionSettings {
	s := engine.RetentionSettings{Rules: c.Rules}
	if c.Retention != nil {
		s.Retention = cmp.Or(*c.Retention, -1)
	}
	if c.Bytes != nil {
		s.Bytes = cmp.Or(*c.Bytes, -1)
	}
	return s
}

// proposedRetention returns the settings that this node would have after a proposal.
func proposedRetention(current *config.Config, p *api.RetentionProposal) (s config.RetentionSettings, warnings []string, err error) {
	s = current.RetentionSettings()
	if p.Config != "" {
		if s, warnings, err = current.RetentionWithFile(p.Config); err != nil {
			return s, nil, api.BadParam("config", err)
		}
	}
	if p.Retention != "" {
		d, err := commonmodel.ParseDuration(p.Retention)
		if err != nil {
			return s, nil, api.BadParam("retention", err)
		}
		s.Retention = new(time.Duration(d))
	}
	if p.Rules != "" {
		if s.Rules, err = current.ParseRetentionRules(p.Rules); err != nil {
			return s, nil, api.BadParam("rules", err)
		}
	}
	return s, warnings, nil
}

// retentionDryRun counts what the configured or the proposed retention rules would remove.
func (s *Service) retentionDryRun(ctx context.Context, p api.Params) (any, error) {
	proposal := &api.RetentionProposal{Retention: p.Get("retention"), Rules: p.Get("rules"), Config: p.Get("config")}
	settings, warnings, err := proposedRetention(s.Settings(), proposal)
	if err != nil {
		return nil, err
	}
	effects, more, err := s.DB.PreviewRetentionSettings(ctx, s.Reader, RetentionSettings(settings))
	if errors.Is(err, engine.ErrBadRule) {
		return nil, api.BadParam("rules", err)
	}
	if err != nil {
		return nil, err
	}
	out := &api.RetentionPreview{Warnings: append(warnings, more...)}
	for i, e := range effects {
		r := api.RulePreview{Keep: "0", MatchedSeries: e.Matched, Series: e.Series, Samples: e.Samples, Bytes: e.Bytes, Downsampled: e.Downsampled}
		if i < len(effects)-1 {
			r.Match = e.Rule.Selector()
			if e.Matched == 0 {
				out.Warnings = append(out.Warnings, fmt.Sprintf("Retention rule %d, %s, applies to no stored series. Check its selector and the rules before it.", i+1, r.Match))
			}
		}
		if e.Rule.Keep > 0 {
			r.Keep = commonmodel.Duration(e.Rule.Keep).String()
			r.Cutoff = new(time.UnixMilli(e.Cutoff).UTC())
		}
		if e.Rule.DownsampleAfter > 0 {
			r.DownsampleAfter = commonmodel.Duration(e.Rule.DownsampleAfter).String()
		}
		out.Rules = append(out.Rules, r)
	}
	return api.Result{Data: out, Warnings: out.Warnings}, nil
}
