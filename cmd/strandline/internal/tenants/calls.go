package tenants

import (
	"context"
	"net/http"
	"time"

	"github.com/strandline-db/strandline/server/httpjson"
)

const (
	callTimeout   = 2 * time.Second
	memoryPerByte = 3 // see httpjson.Call
)

// The calls between nodes.
var (
	// callUsage returns the usage of the shards that a node leads.
	callUsage = httpjson.Call[httpjson.NoQuery, []Usage]{Path: "/tenants/usage", Timeout: callTimeout, MemoryPerByte: memoryPerByte}
	// callSamples returns the number of samples that each tenant has written through a node.
	callSamples = httpjson.Call[httpjson.NoQuery, map[string]int64]{Path: "/tenants/samples", Timeout: callTimeout, MemoryPerByte: memoryPerByte}
)

// Calls returns the handlers for the calls of other nodes.
func (s *Service) Calls() []httpjson.CallHandler {
	return []httpjson.CallHandler{
		callUsage.Handle(func(context.Context, httpjson.NoQuery) ([]Usage, error) {
			local := s.local.Load()
			if local == nil {
				return nil, &httpjson.StatusError{Status: http.StatusServiceUnavailable}
			}
			return *local, nil
		}),
		callSamples.Handle(func(context.Context, httpjson.NoQuery) (map[string]int64, error) {
			return s.Quotas.TenantSamples(), nil
		}),
	}
}
