package remotewrite

import (
	commonmodel "github.com/prometheus/common/model"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline-db/strandline/shard/model"
)

// Field numbers of the metadata in 2.0.
const (
	fieldMetadataV2 protowire.Number = 5 // of TimeSeries
	fieldTypeV2     protowire.Number = 1 // of Metadata
	fieldHelpV2     protowire.Number = 3
	fieldUnitV2     protowire.Number = 4
)

// addSeriesMetadata adds the result of Options.Describe to the current series of a 2.0 message.
func (e *Encoder) addSeriesMetadata(key []byte) {
	if e.protocol != V2 || e.describe == nil {
		return
	}
	name := model.KeyValue(key, commonmodel.MetricNameLabel)
	field, ok := e.metadata[string(name)]
	if !ok {
		field = e.metadataField(string(name))
		e.metadata[string(name)] = field
	}
	e.series = append(e.series, field...)
}

// metadataField returns the encoded metadata of a series name, or nil if it has none.
func (e *Encoder) metadataField(name string) []byte {
	m, ok := e.describe(name)
	if !ok {
		return nil
	}
	var message []byte
	add := func(field protowire.Number, value uint64) {
		message = protowire.AppendTag(message, field, protowire.VarintType)
		message = protowire.AppendVarint(message, value)
	}
	add(fieldTypeV2, uint64(writev2.FromMetadataType(commonmodel.MetricType(m.Type))))
	add(fieldHelpV2, e.symbol([]byte(m.Help)))
	add(fieldUnitV2, e.symbol([]byte(m.Unit)))
	return appendField(nil, fieldMetadataV2, message)
}
