package otlp

import (
	"errors"
	"fmt"

	"github.com/prometheus/prometheus/model/histogram"

	"github.com/strandline-db/strandline/shard/model"
)

// The reasons why a data point is rejected.
var (
	errNoTimestamp   = errors.New("the data point has no timestamp (time_unix_nano)")
	errTemporality   = errors.New("invalid temporality: aggregation_temporality must be cumulative or delta")
	errNoValue       = errors.New("the data point has no value (as_double or as_int); in JSON, some SDKs send null for NaN and infinity")
	errNoType        = errors.New("the metric has no gauge, sum, histogram, exponential_histogram or summary")
	errNoName        = errors.New("the metric has no name")
	errLabelSize     = fmt.Errorf("the name and the attributes are longer than %d bytes", model.MaxLabels)
	errEmptyKey      = errors.New("an attribute has an empty key")
	errScale         = fmt.Errorf("the scale of an exponential histogram must be at least %d", histogram.ExponentialSchemaMin)
	errZeroThreshold = errors.New("the zero_threshold of an exponential histogram must be a finite number that is not negative")
	errCollision     = fmt.Errorf("%w: a data point was replaced by another one with the same series and millisecond", model.ErrBadSample)
)

// temporaryError is a failure that a sender should retry. It has the status of model.ErrUnavailable.
type temporaryError struct{ error }

func (e temporaryError) Unwrap() []error { return []error{e.error, model.ErrUnavailable} }
