package wiring

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/server/slo"
	"github.com/strandline-db/strandline/server/textfile"
)

// sloFile has the slo section of a server's configuration file. Package config, which reads that, is too large to import.
const sloFile = "slo.yml"

type sloDocument struct {
	SLO []sloDefinition `yaml:"slo"`
}

type sloDefinition struct {
	Name       string               `yaml:"name"`
	Target     float64              `yaml:"target"`
	Window     commonmodel.Duration `yaml:"window"`
	Good       string               `yaml:"good"`
	Total      string               `yaml:"total"`
	ErrorRatio string               `yaml:"error-ratio"`
	Labels     map[string]string    `yaml:"labels"`
}

// LoadSLOs returns the SLOs in files, which may be nil, or all their errors.
func LoadSLOs(files fs.FS, p parser.Parser) (objectives []slo.Objective, _ error) {
	definitions, err := readSLOs(files)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", sloFile, err)
	}

	var invalid []error
	for _, d := range definitions {
		o := slo.Objective{Name: d.Name, Target: d.Target, Window: time.Duration(d.Window),
			Good: d.Good, Total: d.Total, ErrorRatio: d.ErrorRatio, Labels: d.Labels}
		for _, fault := range o.Validate(p) {
			invalid = append(invalid, fmt.Errorf("SLO %q: %s: %w", o.Name, fault.Key, fault.Err))
		}
		if slices.ContainsFunc(objectives, func(other slo.Objective) bool { return other.Name == o.Name }) {
			invalid = append(invalid, fmt.Errorf("SLO %q is already defined", o.Name))
		}
		objectives = append(objectives, o)
	}
	if len(invalid) > 0 {
		return nil, fmt.Errorf("%s: %w", sloFile, errors.Join(invalid...))
	}
	return objectives, nil
}

// SLOGroups returns the rule groups that evaluate SLOs.
func SLOGroups(objectives []slo.Objective, p parser.Parser, defaults rules.Defaults) ([]rules.GroupSpec, error) {
	generated, err := slo.Groups(objectives, p)
	if err != nil {
		return nil, err
	}
	return rules.Specs(rules.SLOFile, generated, p, defaults)
}

func readSLOs(files fs.FS) ([]sloDefinition, error) {
	if files == nil {
		return nil, nil
	}
	text, err := fs.ReadFile(files, sloFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	var document sloDocument
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(&document); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return document.SLO, textfile.OneDocument(text)
}
