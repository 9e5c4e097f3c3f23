package sysschema

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// Index is a built-in secondary index or a storage-attached index (SAI).
type Index struct {
	Part   IndexedPart
	SAI    bool
	Cosine bool // the similarity function, if the column is a vector
}

// IndexedPart says what an index covers in its column.
type IndexedPart string

// The parts have the names that CREATE INDEX uses.
const (
	Full    IndexedPart = "full"
	Keys    IndexedPart = "keys"
	Values  IndexedPart = "values"
	Entries IndexedPart = "entries"
)

// ReadIndexes returns the indexes of a table by column. It leaves out other custom indexes than SAI.
func (a Reader) ReadIndexes(ctx context.Context, keyspace, table string) (map[string][]Index, error) {
	res, err := Read(ctx, a, a.Node, cqlclient.One, column[map[string]string]("options"),
		cqlclient.Statement{CQL: selectIndexes, Args: []any{keyspace, table}})
	indexes := map[string][]Index{}
	for _, options := range res.Rows {
		class := strings.ToLower(options["class_name"])
		similarity := strings.ToLower(options["similarity_function"])
		index := Index{
			Part:   Full,
			SAI:    class == "sai" || strings.HasSuffix(class, "storageattachedindex"),
			Cosine: similarity == "" || similarity == "cosine",
		}
		if class != "" && !index.SAI {
			continue
		}
		target := options["target"]
		if call, ok := strings.CutSuffix(target, ")"); ok {
			part, argument, _ := strings.Cut(call, "(")
			index.Part = IndexedPart(part)
			target = argument
		}
		if len(target) > 2 && target[0] == '"' {
			target = strings.ReplaceAll(target[1:len(target)-1], `""`, `"`)
		}
		indexes[target] = append(indexes[target], index)
	}
	return indexes, err
}

// TermLimits are the sizes of the largest values that this user may write to a column with an SAI.
type TermLimits struct{ String, Frozen, Vector int }

// ReadTermLimits reads the guardrails for SAI. It assumes Cassandra's defaults if the user may not read the settings.
func (a Reader) ReadTermLimits(ctx context.Context) (TermLimits, error) {
	exempt, err := a.exemptFromGuardrails(ctx)
	if exempt || err != nil {
		return TermLimits{math.MaxInt, math.MaxInt, math.MaxInt}, err
	}
	setting := func(kind, level string) string { return "sai_" + kind + "_term_size_" + level + "_threshold" }
	var names []string
	for _, kind := range []string{"string", "frozen", "vector"} {
		names = append(names, setting(kind, "warn"), setting(kind, "fail"))
	}
	found, _, err := a.ReadSettings(ctx, a.Node, names...)
	if cqlclient.CauseOf(err) == cqlclient.CauseDenied {
		return TermLimits{String: 8 << 10, Frozen: 8 << 10, Vector: 32 << 10}, nil
	}
	limit := func(kind string) int {
		fail := parseSize(found[setting(kind, "fail")])
		if fail == 0 || parseSize(found[setting(kind, "warn")]) == 0 { // the server checks only values that it would warn about
			return math.MaxInt
		}
		return fail
	}
	return TermLimits{String: limit("string"), Frozen: limit("frozen"), Vector: limit("vector")}, err
}

// exemptFromGuardrails reports whether the session is anonymous or a superuser's. CQL cannot name the current user. But an
// ordinary user sees only its own roles, and one with DESCRIBE on all roles cannot normally read system_auth.
func (a Reader) exemptFromGuardrails(ctx context.Context) (bool, error) {
	roles, err := Read(ctx, a, a.Node, cqlclient.One, column[bool]("super"), cqlclient.Statement{CQL: "LIST ROLES"})
	if cqlclient.CauseOf(err) == cqlclient.CauseDenied {
		return strings.Contains(err.Error(), "anonymous"), nil
	}
	if err != nil || !slices.Contains(roles.Rows, true) {
		return false, err
	}
	_, err = Read(ctx, a, a.Node, cqlclient.One, column[string]("role"), cqlclient.Statement{CQL: "SELECT role FROM system_auth.roles LIMIT 1"})
	if cqlclient.CauseOf(err) == cqlclient.CauseDenied {
		return false, nil
	}
	return err == nil, err
}
