/** Answers questions about the types, members and signatures in a bundle of declarations. */
import * as ast from 'typescript/unstable/ast';
import {
  type Checker,
  type NodeHandle,
  type Signature,
  type SignatureKind,
  type Symbol as Member,
  SymbolFlags,
  type Type,
  type TypeReference,
} from 'typescript/unstable/sync';

export function alternativesOf(type: Type): readonly Type[] {
  return type.isUnionType() ? type.getTypes() : [type];
}

export function hasMembers(type: Type): boolean {
  return type.isObjectType() || type.isIntersectionType();
}

/** The compiler drops the name of a `keyof` type, so a code that every release has identifies `ErrorCode`. */
export function isErrorCode(alternatives: readonly Type[]): boolean {
  return alternatives.some((code) => code.isStringLiteralType() && code.value === 'bad-request');
}

/** Tells whether the source fits the target if their type arguments do, as with two promises. */
export function isSameContainer(source: TypeReference, target: TypeReference): boolean {
  if (source.getTarget() === target.getTarget()) return true;
  return source.getSymbol()?.name === 'Array' && target.getSymbol()?.name === 'ReadonlyArray';
}

/** Tells whether the language or another package declares a symbol. */
export function isForeign({ declarations }: Member): boolean {
  return declarations.length > 0 && declarations.every(isForeignNode);
}

export function isForeignClassOrInterface(type: Type): boolean {
  const symbol = type.getSymbol();
  return (
    symbol !== undefined &&
    (symbol.flags & (SymbolFlags.Class | SymbolFlags.Interface)) !== 0 &&
    isForeign(symbol)
  );
}

/** Tells whether both types are the same class with private members, which no object of a program fits. */
export function isSameNominalClass(checker: Checker, old: Type, today: Type): boolean {
  return isNominal(checker, old) && old.getSymbol()?.name === today.getSymbol()?.name;
}

export function isNominal(checker: Checker, type: Type): boolean {
  return checker.getPropertiesOfType(type).some(({ name }) => name.endsWith('#private'));
}

export function defaultOf(checker: Checker, typeParameter: Type): Type | undefined {
  const node = ownNode(typeParameter.getSymbol()?.declarations[0]) as
    | ast.TypeParameterDeclaration
    | undefined;
  return node?.defaultType && checker.getTypeFromTypeNode(node.defaultType);
}

export function isOptional(member: Member): boolean {
  return (member.flags & SymbolFlags.Optional) !== 0;
}

export function publicMembers(checker: Checker, type: Type): Map<string, Member> {
  const members = checker
    .getPropertiesOfType(type)
    .filter(({ name }) => name !== 'prototype' && !name.endsWith('#private'))
    .filter(({ declarations }) => isPublic(ownNode(declarations[0])));
  return new Map(members.map((member) => [member.name, member]));
}

export function publicSignatures(checker: Checker, type: Type, kind: SignatureKind): Signature[] {
  return checker.getSignaturesOfType(type, kind).filter(({ declaration }) => isPublic(ownNode(declaration)));
}

/** Counts the arguments that a call has to pass. */
export function requiredCount({ declaration }: Signature): number {
  const parameters = (declaration?.resolve() as ast.FunctionDeclaration | undefined)?.parameters ?? [];
  return [...parameters].filter(({ questionToken, dotDotDotToken }) => !questionToken && !dotDotDotToken)
    .length;
}

/** Names a member by the declarations around it, as in `StatusDocument.epoch.id`. */
export function qualifiedName(member: Member): string {
  const names = [member.name];
  for (let node = ownNode(member.declarations[0])?.parent; node !== undefined; node = node.parent) {
    const { name } = node as { name?: ast.Node };
    if (name !== undefined && ast.isIdentifier(name)) names.unshift(name.text.replace(/\$\d+$/, ''));
  }
  return names.join('.');
}

function isPublic(node: ast.Node | undefined): boolean {
  return !/^(private|protected) /.test(node?.getText() ?? '');
}

/** Leaves out foreign nodes, because the compiler would send the whole file of each. */
function ownNode(handle: NodeHandle | undefined): ast.Node | undefined {
  return handle === undefined || isForeignNode(handle) ? undefined : handle.resolve();
}

function isForeignNode({ path }: NodeHandle): boolean {
  return path.includes('/node_modules/');
}
