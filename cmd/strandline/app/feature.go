package app

import "github.com/strandline-db/strandline/cmd/strandline/internal/wiring"

// feature is a wiring.Feature that this package adds, and that can use all services. services.features lists them.
// The life cycle is described at wiring.Feature.
type feature interface {
	wiring.Service
	start(*services) error
	startTasks(*services) (stop func())
	// reload applies the reloadable settings, at startup and after each reload. It follows the order of start.
	reload(*services, *settings)
}

// featureDefaults implements the methods of feature without doing anything.
type featureDefaults struct{ wiring.FeatureDefaults }

func (featureDefaults) start(*services) error       { return nil }
func (featureDefaults) startTasks(*services) func() { return func() {} }
func (featureDefaults) reload(*services, *settings) {}

// boundFeature implements wiring.Feature.
type boundFeature struct {
	feature
	services *services
}

func (b boundFeature) Start(*wiring.Core) error       { return b.start(b.services) }
func (b boundFeature) StartTasks(*wiring.Core) func() { return b.startTasks(b.services) }

func (s *services) bind(features []feature) (bound []wiring.Feature) {
	for _, f := range features {
		bound = append(bound, boundFeature{f, s})
	}
	return bound
}
