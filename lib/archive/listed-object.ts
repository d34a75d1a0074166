export interface ListedObject {
  readonly name: string;
  readonly sizeBytes: number;
}
