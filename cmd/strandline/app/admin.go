package app

import (
	"github.com/strandline-db/strandline/cmd/strandline/internal/admin"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
)

// adminFeature serves the administration of the storage and the cluster.
type adminFeature struct {
	wiring.FeatureDefaults
	env *environment
	*admin.Service
}

// Start implements wiring.Feature.
func (f *adminFeature) Start(c *wiring.Core) error {
	f.Service = &admin.Service{DB: c.DB, Cluster: f.env.node.member(), Reader: c.Stored, Settings: f.env.currentSettings}
	return nil
}
