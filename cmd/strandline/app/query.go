package app

import (
	"runtime/debug"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/config"
)

func queryOptions(c *config.Config) *query.Options {
	o := &query.Options{
		MaxSamples: c.QueryMaxSamples, MaxConcurrent: c.QueryMaxConcurrent, SubqueryStep: c.RuleInterval,
		CacheBytes: boundMemory(c, debug.SetMemoryLimit(-1)).queryCache,
	}
	_ = o.Enable(c.PromQLFeatures...) // validated by config.Load
	return o
}
