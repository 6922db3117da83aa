package rulefile

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// metricTypes are the valid values of the key type.
const metricTypes = "counter, gauge, histogram, gaugehistogram, summary, info, stateset, unknown"

// CheckMetadata validates the metadata of a rule, which Prometheus has accepted since 3.17. As in a Prometheus without feature
// flags, it only documents the rule.
func CheckMetadata(metadata map[string]string, alerting bool) error {
	if metadata != nil && alerting {
		return errors.New("invalid field 'metadata' in alerting rule")
	}

	for _, key := range slices.Sorted(maps.Keys(metadata)) {
		if key != "help" && key != "type" && key != "unit" {
			return fmt.Errorf("unknown key %.100q in metadata; valid keys are help, type and unit", key)
		}
	}

	if name := metadata["type"]; name != "" && !slices.Contains(strings.Split(metricTypes, ", "), name) {
		return fmt.Errorf("invalid metric type %.100q in recording rule; valid types are %s", name, metricTypes)
	}
	return nil
}

// metadataErrors validates the metadata of all rules in a file.
func metadataErrors(root *yaml.Node) (errs []error) {
	for _, g := range groupNodes(root) {
		for _, node := range g.Rules {
			var r struct {
				Alert    string
				Metadata yaml.Node
			}
			_ = node.Decode(&r) // rulefmt reports the error.

			var metadata map[string]string
			if r.Metadata.Decode(&metadata) != nil {
				errs = append(errs, fmt.Errorf("line %d: metadata must be a mapping of help, type and unit to text", r.Metadata.Line))
			} else if err := CheckMetadata(metadata, r.Alert != ""); err != nil {
				errs = append(errs, fmt.Errorf("line %d: %w", r.Metadata.Line, err))
			}
		}
	}
	return errs
}
