// The pixels that image codecs return. jSquash brings this class itself only where it recognises Workers or Node.js.

import { expose } from "./idl.js";

const CHANNELS = 4;

export class ImageData {
  // Plain fields, as in the packages' own classes, so that `{ ...image }` has them.
  readonly data: Uint8ClampedArray;
  readonly width: number;
  readonly height: number;
  readonly colorSpace: string;

  /** It takes pixels, a width and perhaps a height; or only a width and a height. The settings come last. */
  constructor(...values: unknown[]) {
    const data = ArrayBuffer.isView(values[0]) ? (values.shift() as Uint8ClampedArray) : undefined;
    const [width, height, settings] = values as [number, number?, ImageDataSettings?];
    this.width = Math.trunc(width);
    this.height = height === undefined ? (data?.length ?? 0) / CHANNELS / this.width : Math.trunc(height);
    if (!(this.width > 0 && this.height > 0 && Number.isInteger(this.height))) {
      throw new RangeError(`an ImageData cannot have ${this.width} by ${this.height} pixels`);
    }
    this.data = data ?? new Uint8ClampedArray(this.width * this.height * CHANNELS);
    this.colorSpace = settings?.colorSpace ?? "srgb";
  }
}
expose(ImageData, "ImageData");
