package gocqlv2

import (
	"reflect"
	"slices"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
)

// A policy of driver v2 belongs to one session of that driver, so it cannot be wrapped. This file builds gocql's policy of the same
// name. The options are read from unexported fields, so a policy with other fields than expected is refused. No method can replace
// that: IsLocal shows neither token awareness nor, behind a token-aware policy, which other racks are in the local data centre.

const policySetting = "PoolConfig.HostSelectionPolicy"

type fieldKinds = map[string]reflect.Kind

// policyOptions lists the fields of each policy that are read, and its other strings and bools, which do not configure it.
var policyOptions = map[string]struct {
	read   fieldKinds
	unused []string
}{
	"roundRobinHostPolicy":  {},
	"dcAwareRR":             {read: fieldKinds{"local": reflect.String}},
	"rackAwareRR":           {read: fieldKinds{"localDC": reflect.String, "localRack": reflect.String}},
	"singleHostReadyPolicy": {read: fieldKinds{"HostSelectionPolicy": reflect.Interface}, unused: []string{"ready"}},
	"tokenAwareHostPolicy": {
		read:   fieldKinds{"fallback": reflect.Interface, "shuffleReplicas": reflect.Bool, "nonLocalReplicasFallback": reflect.Bool},
		unused: []string{"partitioner", "shuffleDecisionExplicit"},
	},
}

func convertHostPolicy(from *v2.ClusterConfig, to *gocql.ClusterConfig) (err error) {
	if from.PoolConfig.HostSelectionPolicy == nil {
		return nil
	}
	to.PoolConfig.HostSelectionPolicy, err = buildPolicy(reflect.ValueOf(from.PoolConfig.HostSelectionPolicy))
	return err
}

func buildPolicy(pointer reflect.Value) (gocql.HostSelectionPolicy, error) {
	if !pointer.IsValid() {
		return nil, ownership.Invalid(policySetting, "a wrapper around nil", "must have a fallback policy", "pass one, such as v2.RoundRobinHostPolicy()")
	}
	policy := reflect.Indirect(pointer)
	if !policy.IsValid() || policy.Type().PkgPath() != v2Package || !hasKnownOptions(policy.Type().Name(), policy) {
		return nil, ownership.Invalid(policySetting, "a "+pointer.Type().String(),
			"must be a round-robin, DC-aware, rack-aware or token-aware policy with options that this version of gocqlv2 knows",
			clearInCopy+", and set a policy of gocql in the result")
	}
	switch policy.Type().Name() {
	case "dcAwareRR":
		return gocql.DCAwareRoundRobinPolicy(policy.FieldByName("local").String()), nil
	case "rackAwareRR":
		return gocql.RackAwareRoundRobinPolicy(policy.FieldByName("localDC").String(), policy.FieldByName("localRack").String()), nil
	case "tokenAwareHostPolicy":
		return buildTokenAware(policy)
	case "singleHostReadyPolicy":
		inner, err := buildPolicy(policy.FieldByName("HostSelectionPolicy").Elem())
		return gocql.SingleHostReadyPolicy(inner), err
	}
	return gocql.RoundRobinHostPolicy(), nil
}

func buildTokenAware(policy reflect.Value) (gocql.HostSelectionPolicy, error) {
	fallback, err := buildPolicy(policy.FieldByName("fallback").Elem())
	if err != nil {
		return nil, err
	}
	options := emptyListOf(gocql.ShuffleReplicas())
	if policy.FieldByName("shuffleReplicas").Bool() {
		options = append(options, gocql.ShuffleReplicas())
	}
	if policy.FieldByName("nonLocalReplicasFallback").Bool() {
		options = append(options, gocql.NonLocalReplicasFallback())
	}
	return gocql.TokenAwareHostPolicy(fallback, options...), nil
}

// emptyListOf declares a slice whose element type is unexported.
func emptyListOf[T any](T) []T { return nil }

// hasKnownOptions reports whether a policy has every field that is read, and no unknown string or bool that is set.
func hasKnownOptions(name string, policy reflect.Value) bool {
	options, known := policyOptions[name]
	if !known {
		return false
	}
	found := 0
	for field, value := range policy.Fields() {
		isOption := value.Kind() == reflect.Bool || value.Kind() == reflect.String
		switch {
		case value.Kind() == options.read[field.Name]:
			found++
		case isOption && !slices.Contains(options.unused, field.Name) && !value.IsZero():
			return false
		}
	}
	return found == len(options.read)
}
