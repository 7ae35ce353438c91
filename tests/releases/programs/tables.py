"""A durable table for each type of column, and for each lattice.  Stored data depends on this file."""

from bloomish import (
    Address, Antichain, Any, Bool, GCounter, Key, Lattice, Lex, LWWRegister, MapUnion, Max, Min,
    MVRegister, ORSet, Pair, PNCounter, Program, SetUnion, VectorClock, _, here, input, table,
    variables,
)

n, text = variables("n text")


class Span(Lattice):
    carrier = (int, int)
    bottom = (1 << 40, -(1 << 40))

    def merge(a, b):
        return min(a[0], b[0]), max(a[1], b[1])


class Tables(Program):
    put = input(n=int, half=float, text=str, raw=bytes, even=bool, pair=(int, str), other=Any)

    plain = table(
        n=Key(int), half=float, text=str, raw=bytes, even=bool, pair=(int, str), other=Any,
        durable=True,
    )
    unkeyed = table(n=int, node=Address, durable=True)
    simple = table(
        n=Key(int), most=Max(int), least=Min(str), yes=Bool, some=SetUnion((int, str)),
        by_text=MapUnion(str, Max(int)), both=Pair(Max(int), SetUnion(str)),
        newest=Lex(Max(int), Max(str)), rivals=Antichain(Max(int), str), span=Span, durable=True,
    )
    built = table(
        n=Key(int), clock=VectorClock, last=LWWRegister(str), lasts=MVRegister(str), up=GCounter,
        both_ways=PNCounter, members=ORSet(str), durable=True,
    )
    highest = table(n=Max(int), durable=True)
    grow = input(
        n=int, clock=VectorClock, last=LWWRegister(str), lasts=MVRegister(str), up=GCounter,
        both_ways=PNCounter, members=ORSet(str),
    )

    plain <= put
    built <= grow
    unkeyed(n, here) <= put(n, _, _, _, _, _, _)
    highest(n) <= put(n, _, _, _, _, _, _)
    simple(n, n, text, True, {(n, text)}, {text: n}, (n, {text}), (n, text), (n, text), (n, n)) <= (
        put(n, _, text, _, _, _, _)
    )
