package redirect

import (
	"encoding/binary"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Set replaces the nftables table "inet oncegate" in one step. Without ports, it removes the
// table.
func Set(r Rules) error {
	c, err := nftables.New()
	if err != nil {
		return err
	}
	table := &nftables.Table{Family: nftables.TableFamilyINet, Name: "oncegate"}
	c.DelTable(c.AddTable(table)) // only a table that exists can be deleted
	if len(r.Ports) == 0 {
		return c.Flush()
	}
	chain := c.AddChain(&nftables.Chain{
		Table:    c.AddTable(table),
		Name:     "output",
		Type:     nftables.ChainTypeNAT,
		Hooknum:  nftables.ChainHookOutput,
		Priority: nftables.ChainPriorityNATDest,
	})
	for _, port := range r.Ports {
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: r.rule(port)})
	}
	return c.Flush()
}

// rule returns what nft writes as: oif != lo meta skuid != USER tcp dport PORT redirect to :TO
func (r Rules) rule(port uint16) []expr.Any {
	const loopback = 1 // the index of lo in every namespace
	return []expr.Any{
		&expr.Meta{Register: 1, Key: expr.MetaKeyOIF},
		&expr.Cmp{Register: 1, Op: expr.CmpOpNeq, Data: binary.NativeEndian.AppendUint32(nil, loopback)},
		&expr.Meta{Register: 1, Key: expr.MetaKeySKUID},
		&expr.Cmp{Register: 1, Op: expr.CmpOpNeq, Data: binary.NativeEndian.AppendUint32(nil, r.User)},
		&expr.Meta{Register: 1, Key: expr.MetaKeyL4PROTO},
		&expr.Cmp{Register: 1, Op: expr.CmpOpEq, Data: []byte{unix.IPPROTO_TCP}},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
		&expr.Cmp{Register: 1, Op: expr.CmpOpEq, Data: binary.BigEndian.AppendUint16(nil, port)},
		&expr.Immediate{Register: 1, Data: binary.BigEndian.AppendUint16(nil, r.To)},
		&expr.Redir{RegisterProtoMin: 1},
	}
}
