package admin

import (
	"context"
	"fmt"
	"strconv"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
)

// The paths of the routes for the feature level.
const (
	FeatureLevelPath = "/api/v1/status/feature_level"
	RaiseLevelPath   = "/api/v1/admin/feature_level/raise"
)

// FeatureLevel describes to which versions a server or cluster can be rolled back.
type FeatureLevel struct {
	Level    int               `json:"level"`    // that a version must support to open the data
	MaxLevel int               `json:"maxLevel"` // that this version supports
	Hold     *engine.LevelHold `json:"hold,omitempty"`
}

func (s *Service) featureLevel(ctx context.Context, _ api.Params) (any, error) {
	level, hold, err := s.DB.FeatureLevel(ctx)
	result := api.Result{Data: FeatureLevel{Level: level, MaxLevel: engine.LevelNewest, Hold: hold}}
	if err != nil {
		result.Warnings = []string{"the feature level cannot be raised now, and the hold may be incomplete: " + err.Error()}
	}
	return result, nil
}

func (s *Service) raiseLevel(ctx context.Context, p api.Params) (any, error) {
	level := engine.LevelNewest
	if text := p.Get("level"); text != "" {
		var err error
		level, err = strconv.Atoi(text)
		if err != nil || level < 0 || level > engine.LevelNewest {
			return nil, api.BadParam("level", fmt.Errorf("%.40q is not a feature level between %d and %d", text, 0, engine.LevelNewest))
		}
	}
	if err := s.DB.RaiseLevel(ctx, level); err != nil {
		return nil, err
	}
	return s.featureLevel(ctx, p)
}
