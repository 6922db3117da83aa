package otlp

import (
	"context"

	"github.com/prometheus/otlptranslator"
	"github.com/prometheus/prometheus/config"
)

// The resource attributes from which the labels job and instance are built.
const (
	serviceName      = "service.name"
	serviceNamespace = "service.namespace"
	serviceInstance  = "service.instance.id"
)

func isIdentifying(key string) bool {
	return key == serviceName || key == serviceNamespace || key == serviceInstance
}

// settings determine the translation. They are immutable, and a request uses one value throughout.
type settings struct {
	config.OTLPConfig
	listed      map[string]bool // the promoted resource attributes, or the ignored ones if all others are promoted
	metricNamer otlptranslator.MetricNamer
	labelNamer  otlptranslator.LabelNamer

	identifiesResources bool // see identifiesResource
}

// configuration has the settings with and without the identity of resources, and selects one for each request.
type configuration struct {
	plain, identifying *settings
	identify           func(context.Context) (bool, error)
}

func (c *configuration) settings(ctx context.Context) (*settings, error) {
	identify, err := c.identify(ctx)
	if identify {
		return c.identifying, err
	}
	return c.plain, err
}

func newSettings(c config.OTLPConfig, identifiesResources bool) *settings {
	if c.TranslationStrategy == "" {
		c.TranslationStrategy = config.DefaultOTLPConfig.TranslationStrategy
	}
	s := &settings{
		OTLPConfig:  c,
		listed:      map[string]bool{},
		metricNamer: otlptranslator.NewMetricNamer("", c.TranslationStrategy),
		labelNamer: otlptranslator.LabelNamer{
			UTF8Allowed: !c.TranslationStrategy.ShouldEscape(),
			//lint:ignore SA1019 Prometheus' setting has no other equivalent.
			UnderscoreLabelSanitization: c.LabelNameUnderscoreSanitization,
			PreserveMultipleUnderscores: c.LabelNamePreserveMultipleUnderscores,
		},
	}
	s.identifiesResources = identifiesResources
	listed := c.PromoteResourceAttributes
	if c.PromoteAllResourceAttributes {
		listed = c.IgnoreResourceAttributes
	}
	for _, key := range listed {
		s.listed[key] = true
	}
	return s
}

// promotes reports whether a resource attribute becomes a label of every series of its resource. See
// identifiesResource for hasInstance.
func (s *settings) promotes(key string, hasInstance bool) bool {
	if s.PromoteAllResourceAttributes {
		return !s.listed[key]
	}
	return s.listed[key] || s.identifiesResources && identifiesResource(key, hasInstance)
}

// promotesScope reports whether the name, version and attributes of a scope become labels.
func (s *settings) promotesScope(sc *scope) bool { return s.PromoteScopeMetadata && sc.name != "" }
