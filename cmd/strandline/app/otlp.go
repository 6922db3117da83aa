package app

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model"
)

// creationLevelWait is how long a write waits for the records of a node that is starting.
const creationLevelWait = 10 * time.Second

// identityDefault is the store's default for otlp-identify-resources. It is safe for concurrent use.
type identityDefault struct {
	db        *engine.Starting
	clustered bool
	known     atomic.Pointer[bool]
}

// get waits until the default is known. A guess would store samples under the wrong labels.
func (d *identityDefault) get(ctx context.Context) (bool, error) {
	if known := d.known.Load(); known != nil {
		return *known, nil
	}
	ctx, cancel := context.WithTimeout(ctx, creationLevelWait)
	defer cancel()
	store, err := d.db.Records(ctx)
	if err == nil && d.clustered {
		err = awaitClusterMap(ctx, store)
	}
	if err != nil {
		return false, fmt.Errorf("%w: the node is starting, and has not loaded the default of otlp-identify-resources yet", model.ErrOverloaded)
	}
	identify := hasNewDefaults(store)
	d.known.Store(&identify)
	return identify, nil
}

func (f *frontend) configureOTLP(c *config.Config) {
	identify := f.identityDefault.get
	if setting, ok := c.OTLPIdentity(); ok {
		identify = func(context.Context) (bool, error) { return setting, nil }
	}
	f.otlp.ConfigureWithIdentity(c.OTLPTranslation(), identify)
}
