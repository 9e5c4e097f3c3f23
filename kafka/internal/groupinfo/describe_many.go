package groupinfo

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

// DescribeClassic describes many groups with shared requests. It leaves out those that use the KIP-848 protocol or have an error, which
// [Client.Describe] handles.
func DescribeClassic(ctx context.Context, admin *kadm.Client, names []string) map[string]Description {
	groups := map[string]Description{}
	if len(names) == 0 { // kadm would describe all groups.
		return groups
	}
	described, _ := admin.DescribeGroups(ctx, names...) // The groups of a failed request are missing.
	var notClassic []string
	for name, group := range described {
		if group.Err == nil {
			groups[name] = classicDescription(group)
		} else if errors.Is(group.Err, kerr.GroupIDNotFound) {
			notClassic = append(notClassic, name)
		}
	}
	if len(notClassic) == 0 {
		return groups
	}
	converted, err := admin.DescribeConsumerGroups(ctx, notClassic...)
	for _, name := range notClassic {
		cause := kclient.FirstShardError(err)
		if group, found := converted[name]; found {
			cause = group.Err
		}
		if errors.Is(cause, kerr.GroupIDNotFound) || errors.Is(cause, kerr.UnsupportedVersion) {
			groups[name] = Description{}
		}
	}
	return groups
}
