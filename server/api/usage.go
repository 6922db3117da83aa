package api

import "context"

// Usage is what a tenant or team uses in the whole cluster.
type Usage struct {
	Kind             string  `json:"kind"` // tenant or team
	Name             string  `json:"name"`
	Series           int     `json:"series"` // active series
	SamplesPerSecond float64 `json:"estimatedSamplesPerSecond"`
	Bytes            int64   `json:"estimatedBytes"` // in the blocks of one replica
}

func (a *API) usage(ctx context.Context, _ *form) (*answer, error) {
	if a.opts.Usage == nil {
		return reflected([]Usage{}), nil
	}
	rows, warnings := a.opts.Usage(ctx)
	response := reflected(rows)
	response.warnings = warnings
	return response, nil
}
