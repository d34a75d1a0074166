/**
 * Compares a recorded type with today's, member by member, and lets the compiler judge the types at the ends.
 *
 * Assigning the whole types would not do. The compiler refuses any two classes with `#private` members. It
 * also accepts a method whose parameter became narrower, and options that lost an optional member.
 */
import {
  type Checker,
  type Signature,
  SignatureKind,
  type Symbol as Member,
  type Type,
} from 'typescript/unstable/sync';
import * as facts from './type-facts.ts';

/** A program passes an `input` to Shiplog, and gets an `output` from it. */
export type Flow = 'input' | 'output';

export interface Difference {
  /** The nearest member or export, such as `ShiplogClient.deleteKeys`. */
  readonly name?: string;
  readonly problem: string;
}

export class TypeComparison {
  readonly #checker: Checker;
  readonly #results = new Map<string, Difference[]>();

  constructor(checker: Checker) {
    this.#checker = checker;
  }

  compare(old: Type, today: Type, flow: Flow): Difference[] {
    if (old === today) return [];
    const key = `${old.id} ${today.id} ${flow}`;
    if (!this.#results.has(key)) {
      // A type that refers to itself finds this entry, which ends the recursion.
      this.#results.set(key, []);
      this.#results.set(key, [...new Set(this.#compareByKind(old, today, flow))]);
    }
    return this.#results.get(key)!;
  }

  #compareByKind(old: Type, today: Type, flow: Flow): Difference[] {
    if (today.isTypeParameter()) return this.#typeParameter(old, today, flow);
    if (old.isUnionType() || today.isUnionType()) return this.#unions(old, today, flow);
    if (!facts.hasMembers(old) || !facts.hasMembers(today)) return this.#assign(old, today, flow);
    if (old.isTypeReference() && today.isTypeReference()) {
      const [source, target] = sourceAndTarget(old, today, flow);
      if (facts.isSameContainer(source, target)) {
        const todays = this.#checker.getTypeArguments(today);
        return this.#checker
          .getTypeArguments(old)
          .flatMap((type, at) => this.compare(type, todays[at]!, flow));
      }
    }
    if (facts.isForeignClassOrInterface(old)) return this.#assign(old, today, flow);
    // A program can only pass on such an instance. Its members are compared where the program gets it.
    if (flow === 'input' && facts.isSameNominalClass(this.#checker, old, today)) return [];
    return [
      ...this.#members(old, today, flow),
      ...this.#indexSignatures(old, today, flow),
      ...this.#overloads(old, today, flow, SignatureKind.Call),
      ...this.#overloads(old, today, flow, SignatureKind.Construct),
    ];
  }

  #typeParameter(old: Type, today: Type, flow: Flow): Difference[] {
    const checker = this.#checker;
    const bound = (type: Type) => checker.getBaseConstraintOfType(type) ?? checker.getUnknownType();
    const ofBounds = old.isTypeParameter() ? this.compare(bound(old), bound(today), 'input') : [];
    // A program that gives no type argument gets the default.
    const was = old.isTypeParameter() ? facts.defaultOf(checker, old) : old;
    if (was === undefined) return ofBounds;
    const is = facts.defaultOf(checker, today);
    return is ? [...ofBounds, ...this.compare(was, is, flow)] : [{ problem: 'it needs a type argument' }];
  }

  #assign(old: Type, today: Type, flow: Flow): Difference[] {
    if (this.#checker.isTypeAssignableTo(...sourceAndTarget(old, today, flow))) return [];
    const [was, is] = [old, today].map((type) => this.#checker.typeToString(type));
    return [{ problem: `an ${flow} was ${was}, and is ${is}` }];
  }

  #unions(old: Type, today: Type, flow: Flow): Difference[] {
    const [olds, todays] = [facts.alternativesOf(old), facts.alternativesOf(today)];
    // A comparison with a string that is gone does not compile, so an output has to keep its strings too.
    const lost = olds
      .filter((type) => type.isStringLiteralType())
      .filter((type) => !todays.includes(type) && !this.#checker.isTypeAssignableTo(type, today));
    if (lost.length > 0) return lost.map(({ value }) => ({ problem: `'${value}' is gone` }));
    // A release may add error codes.
    if (facts.isErrorCode(olds) && todays.every((type) => type.isStringLiteralType())) return [];

    const [sources, targets] = sourceAndTarget(olds, todays, flow);
    return sources.flatMap((source) => {
      if (targets.includes(source)) return [];
      const attempt = (target: Type) => this.compare(...sourceAndTarget(source, target, flow), flow);
      if (targets.some((target) => attempt(target).length === 0)) return [];
      const alike = targets.filter((target) => facts.hasMembers(target) && facts.hasMembers(source));
      return alike.length > 0 ? fewest(alike.map(attempt)) : this.#assign(old, today, flow);
    });
  }

  #members(old: Type, today: Type, flow: Flow): Difference[] {
    const [olds, todays] = [
      facts.publicMembers(this.#checker, old),
      facts.publicMembers(this.#checker, today),
    ];
    const changed = [...olds].flatMap(([key, member]) =>
      named(facts.qualifiedName(member), this.#member(member, todays.get(key), flow)),
    );
    const demanded = [...todays]
      .filter(([key, member]) => flow === 'input' && !olds.has(key) && !facts.isOptional(member))
      .map(([, member]) => ({ name: facts.qualifiedName(member), problem: 'it is new and required' }));
    return [...changed, ...demanded];
  }

  #member(old: Member, today: Member | undefined, flow: Flow): Difference[] {
    if (today === undefined) return [{ problem: 'it is gone' }];
    const [source, target] = sourceAndTarget(old, today, flow);
    if (facts.isOptional(source) && !facts.isOptional(target)) {
      return [{ problem: flow === 'input' ? 'it became required' : 'it became optional' }];
    }
    if (facts.isForeign(old) && facts.isForeign(today)) return [];
    const [oldType, todaysType] = this.#checker.getTypeOfSymbol([old, today]);
    return this.compare(oldType!, todaysType!, flow);
  }

  #indexSignatures(old: Type, today: Type, flow: Flow): Difference[] {
    return this.#checker.getIndexInfosOfType(old).flatMap(({ keyType, valueType }) => {
      const match = this.#checker.getIndexInfosOfType(today).find((index) => index.keyType === keyType);
      return match
        ? this.compare(valueType, match.valueType, flow)
        : [{ problem: 'its index signature is gone' }];
    });
  }

  #overloads(old: Type, today: Type, flow: Flow, kind: SignatureKind): Difference[] {
    return facts.publicSignatures(this.#checker, old, kind).flatMap((signature) => {
      const todays = facts.publicSignatures(this.#checker, today, kind);
      if (todays.length === 0) return [{ problem: 'it can no longer be called' }];
      return fewest(todays.map((other) => this.#signature(signature, other, flow)));
    });
  }

  #signature(old: Signature, today: Signature, flow: Flow): Difference[] {
    const [callee, caller] = sourceAndTarget(old, today, flow);
    if (facts.requiredCount(callee) > facts.requiredCount(caller)) {
      return [{ problem: 'a call lacks an argument' }];
    }
    if (today.parameters.length < old.parameters.length) return [{ problem: 'a parameter is gone' }];

    const checker = this.#checker;
    const reversed = flow === 'input' ? 'output' : 'input';
    return [
      ...old.parameters.flatMap((_, at) =>
        this.compare(checker.getParameterType(old, at)!, checker.getParameterType(today, at)!, reversed),
      ),
      ...this.compare(checker.getReturnTypeOfSignature(old)!, checker.getReturnTypeOfSignature(today)!, flow),
    ];
  }
}

/** Gives a name to the differences that have none yet. */
export function named(name: string, differences: readonly Difference[]): Difference[] {
  return differences.map((difference) => (difference.name ? difference : { name, ...difference }));
}

/** Picks the attempt that came closest to a match. */
export function fewest(attempts: readonly Difference[][]): Difference[] {
  return attempts.toSorted((a, b) => a.length - b.length)[0]!;
}

/** An old program's input has to fit today's type, and today's output has to fit the old type. */
function sourceAndTarget<Item>(old: Item, today: Item, flow: Flow): [Item, Item] {
  return flow === 'input' ? [old, today] : [today, old];
}
