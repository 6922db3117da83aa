package app

import (
	"context"
	"errors"
	"time"

	"github.com/alecthomas/units"
	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/config"
)

// retentionSettings converts the settings that were given to those of the engine.
func retentionSettings(c config.RetentionSettings) engine.RetentionSettings {
	s := engine.RetentionSettings{Rules: c.Rules}
	if c.Retention != nil {
		s.Retention = orNegative(*c.Retention)
	}
	if c.Bytes != nil {
		s.Bytes = orNegative(*c.Bytes)
	}
	return s
}

// withRecordedRetention replaces the defaults of absent retention settings in values by the recorded policy.
func withRecordedRetention(values map[string]string, c *config.Config, recorded engine.RetentionSettings) map[string]string {
	given := c.RetentionSettings()
	if given.Retention == nil {
		values["retention"] = commonmodel.Duration(max(0, recorded.Retention)).String()
	}
	if given.Bytes == nil && recorded.Bytes > 0 {
		values["retention-bytes"] = units.Base2Bytes(recorded.Bytes).String()
	}
	return values
}

// setRetention passes the configured retention settings to the storage.
func (s *services) setRetention(c *config.Config) {
	if err := s.store.db.SetRetention(context.Background(), retentionSettings(c.RetentionSettings())); err != nil {
		s.env.log.Error("failed to apply retention-rules; the previous rules stay in effect", "err", err)
	}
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

// previewRetention serves /api/v1/admin/retention/dry_run. current has the settings in effect.
func (s *storage) previewRetention(ctx context.Context, current *config.Config, p *api.RetentionProposal) (*api.RetentionPreview, error) {
	settings, warnings, err := proposedRetention(current, p)
	if err != nil {
		return nil, err
	}
	effects, more, err := s.db.PreviewRetentionSettings(ctx, s.reader(), retentionSettings(settings))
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
