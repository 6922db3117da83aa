package app

import "github.com/strandline-db/strandline/server/pushgroups"

// extendPushes is wiring.Extensions.Pushes.
func (s *services) extendPushes(o *pushgroups.Options) {
	if s.store.cluster != nil {
		o.Cluster = assignCluster{s.store.cluster}
	}
}
