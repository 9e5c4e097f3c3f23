package cassandra

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
)

// The server stores a name in lower case unless it was created in quotes, whereas this package matches names exactly. So after
// CREATE KEYSPACE MyShop, one process may be given "MyShop" and another "myshop". If both keyspaces existed, each would grant
// the same resources.

// otherCase returns the name that differs from name only in letter case, or "".
func otherCase(names []string, name string) string {
	i := slices.IndexFunc(names, func(n string) bool { return n != name && strings.EqualFold(n, name) })
	if i < 0 {
		return ""
	}
	return names[i]
}

func caseError(kind, name, stored string) error {
	return ownership.Invalid(kind, fmt.Sprintf("%.60q", name), "must be written as the server stores it", fmt.Sprintf("use %q, which exists", stored))
}

// checkKeyspaceCase fails if a keyspace has this name in another letter case.
func (a *admin) checkKeyspaceCase(ctx context.Context, keyspace string) error {
	names, err := a.ReadKeyspaceNames(ctx)
	if stored := otherCase(names, keyspace); stored != "" {
		return caseError("Keyspace", keyspace, stored)
	}
	return err
}

// explainMissingTable returns the error for a table that does not exist. remedy is for a name that is spelled correctly.
func (a *admin) explainMissingTable(ctx context.Context, keyspace, table, remedy string) error {
	keyspaces, err := a.ReadKeyspaceNames(ctx)
	if err != nil {
		return err
	}
	if !slices.Contains(keyspaces, keyspace) {
		if stored := otherCase(keyspaces, keyspace); stored != "" {
			return caseError("Keyspace", keyspace, stored)
		}
		return ownership.Invalid(fmt.Sprintf("keyspace %.60s", keyspace), "missing", "must exist", "create it, or correct its name")
	}
	tables, err := a.ReadTableNames(ctx, keyspace)
	if err != nil {
		return err
	}
	if stored := otherCase(tables, table); stored != "" {
		return caseError("the name of the table", table, stored)
	}
	return ownership.Invalid(fmt.Sprintf("table %.100s", keyspace+"."+table), "missing", "must exist", remedy)
}

// secondKeyspace returns the keyspace that has this one's name in another letter case and has the ownership tables, or "".
func (a *admin) secondKeyspace(ctx context.Context) string {
	names, _ := a.ReadKeyspaceNames(ctx) // The requests that follow report an outage.
	other := otherCase(names, a.cfg.Keyspace)
	if other == "" {
		return ""
	}
	if _, found, _ := a.ReadTable(ctx, other, cqlname.MetaTable); !found {
		return ""
	}
	return other
}

func (a *admin) checkSecondKeyspace(ctx context.Context, r *Report) {
	if other := a.secondKeyspace(ctx); other != "" {
		r.add(Warning, "keyspace "+a.cfg.Keyspace, "keyspace "+other+" also has Tenure's tables", "processes that use different spellings do not exclude each other",
			"give every process the same one")
	}
}
