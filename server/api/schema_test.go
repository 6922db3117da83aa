package api

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

func TestSchemaOf(t *testing.T) {
	type Embedded struct {
		Count uint8 `json:"count"`
	}
	type value struct {
		Embedded
		Time     time.Time      `json:"time,omitzero"`
		Duration model.Duration `json:"duration"`
		Labels   labels.Labels  `json:"labels"`
		Ratio    *float64       `json:"ratio"`
		Children []value        `json:"children,omitempty"`
		Flags    map[string]bool
		Skipped  int `json:"-"`
	}
	got, err := json.Marshal(schemaOf(value{}))
	require.NoError(t, err)
	require.JSONEq(t, `{"type": "object", "required": ["count", "duration", "labels", "ratio", "Flags"], "properties": {
		"count": {"type": "integer"},
		"time": {"type": "string", "format": "date-time"},
		"duration": {"type": "string"},
		"labels": {"$ref": "#/components/schemas/Labels"},
		"ratio": {"type": ["number", "null"]},
		"children": {"type": "array", "items": {"description": "Same structure as the enclosing value"}},
		"Flags": {"type": ["object", "null"], "additionalProperties": {"type": "boolean"}}}}`, string(got))
}
