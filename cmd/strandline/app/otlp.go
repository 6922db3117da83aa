package app

import (
	"context"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/wal/clock"
)

func (f *frontend) configureOTLP(c *config.Config) {
	f.otlp.ConfigureWithIdentity(c.OTLPTranslation(), func(ctx context.Context) (bool, error) {
		if c.OTLPIdentifyResources != nil {
			return *c.OTLPIdentifyResources, nil
		}

		defaults, err := f.Labels.Defaults(ctx)
		if err != nil {
			return false, err
		}
		return identifiesResources(defaults, c), nil
	})
}

// identifiesResources returns the value of otlp-identify-resources: auto. Versions 0.6.0 to 0.8.0 disabled it if there was an
// otlp section, and the series of such a store must keep their labels.
func identifiesResources(defaults *wiring.LabelDefaults, c *config.Config) bool {
	return defaults.IdentifiesResources || defaults.CreationLevel >= newDefaultsLevel && c.OTLP == nil
}

// keepResourceIdentity records that an older store identifies resources by default with the settings c, so that an
// otlp section that is added later does not disable that. It retries until ctx is canceled.
func (f *frontend) keepResourceIdentity(ctx context.Context, c *config.Config) {
	for c.OTLPIdentifyResources == nil {
		defaults, err := f.Labels.Defaults(ctx)
		if err == nil && !defaults.IdentifiesResources && identifiesResources(defaults, c) {
			err = f.Labels.AdoptResourceIdentity(ctx)
		}
		if err == nil || !clock.Sleep(ctx, clock.Real{}, recordRetryInterval) {
			return
		}
	}
}
