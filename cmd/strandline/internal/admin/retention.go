package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model"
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

// ConfirmRetentionPath is the route that confirms a reduction of the retention.
const ConfirmRetentionPath = "/api/v1/admin/retention/confirm"

var errOtherReduction = errors.New("the retention settings or the policy in effect have changed since this ID was returned; " +
	"nothing was confirmed, so review the change again")

// proposedRetention returns the settings that this node would have after the proposal in a request.
func proposedRetention(current *config.Config, params api.Params) (s config.RetentionSettings, warnings []string, err error) {
	p := &retentionProposal{Retention: params.Get("retention"), Rules: params.Get("rules"), Config: params.Get("config")}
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
	if bytes := params.Get("bytes"); bytes != "" {
		c, err := config.Load(nil, map[string]string{"retention-bytes": bytes})
		if err != nil {
			return s, nil, api.BadParam("bytes", err)
		}
		s.Bytes = &c.RetentionBytes
	}
	return s, warnings, nil
}

// confirmRetention describes the reduction that waits for a confirmation, and applies it if the request has its ID.
func (s *Service) confirmRetention(ctx context.Context, p api.Params) (any, error) {
	reduction, err := s.DB.ConfirmReduction(ctx, p.Get("id"))
	switch {
	case errors.Is(err, engine.ErrRetentionNotAgreed):
		return nil, &query.Error{Kind: query.BadData, Err: err}
	case errors.Is(err, model.ErrConflict):
		return nil, api.BadParam("id", errOtherReduction)
	}
	return reduction, err
}

// retentionDryRun counts what the configured or the proposed retention rules would remove.
func (s *Service) retentionDryRun(ctx context.Context, p api.Params) (any, error) {
	settings, warnings, err := proposedRetention(s.Settings(), p)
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
	out := &RetentionPreview{Warnings: append(warnings, more...)}
	for i, e := range effects {
		r := RulePreview{Keep: "0", MatchedSeries: e.Matched, Series: e.Series, Samples: e.Samples, Bytes: e.Bytes, Downsampled: e.Downsampled}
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
