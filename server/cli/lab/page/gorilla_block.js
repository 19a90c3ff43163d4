// Takes a sealed block of Gorilla's codec apart into its samples and their bits (docs/internals/formats/series.md).

const CODEC_GORILLA = 1;
const CHANGE_BITS = [0, 7, 9, 12, 32]; // The width of a second difference behind so many ones.
const ESCAPE = 0xffffffffn; // A second difference of 64 bits follows this one.

// The lowest bit of a byte comes first, and so does the lowest bit of a number.
class Bits {
  #text;
  #at = 0;
  #cutAt = 0;

  constructor(bytes) {
    this.#text = bytes.map((byte) => [...byte.toString(2).padStart(8, "0")].reverse().join("")).join("");
  }

  take(count) {
    const digits = [...this.#text.slice(this.#at, (this.#at += count))];
    return BigInt("0b0" + digits.reverse().join(""));
  }

  varint() {
    for (let value = 0n, shift = 0n; ; shift += 7n) {
      const byte = this.take(8);
      value |= (byte & 0x7fn) << shift;
      if (byte < 0x80n) return Number(value);
    }
  }

  // Returns the bits that were taken since the last cut, as zeros and ones.
  cut() {
    return this.#text.slice(this.#cutAt, (this.#cutAt = this.#at));
  }
}

function takeChange(bits) {
  let ones = 0;
  while (ones < CHANGE_BITS.length - 1 && bits.take(1)) ++ones;
  let zigzag = bits.take(CHANGE_BITS[ones]);
  if (zigzag === ESCAPE) zigzag = bits.take(64);
  return Number((zigzag >> 1n) ^ -(zigzag & 1n));
}

// Returns the XOR with the value before. `window` is {leading, width} of the last XOR that was not 0.
function takeXor(bits, window) {
  if (!bits.take(1)) return 0n;
  if (bits.take(1)) Object.assign(window, { leading: Number(bits.take(5)), width: Number(bits.take(6)) + 1 });
  return bits.take(window.width) << BigInt(64 - window.leading - window.width);
}

// Returns a {ms, value, change, timeBits, valueBits} for each sample. `change` is the second difference of the times,
// which the first two samples lack. A block of another codec gives no samples.
export function samplesOfBlock(bytes) {
  const bits = new Bits(bytes);
  if (Number(bits.take(8)) !== CODEC_GORILLA) return [];
  const count = bits.varint(),
    window = {},
    float = new DataView(new ArrayBuffer(8));
  let ms = bits.varint(),
    step = 0;
  bits.varint(); // The header ends with the span of the times.
  bits.cut();
  return Array.from({ length: count }, (_, i) => {
    const change = i < 2 ? undefined : takeChange(bits);
    step = i < 2 ? bits.varint() : step + change;
    ms += step;
    const timeBits = bits.cut();
    float.setBigUint64(0, i === 0 ? bits.take(64) : float.getBigUint64(0) ^ takeXor(bits, window));
    return { ms, value: float.getFloat64(0), change, timeBits, valueBits: bits.cut() };
  });
}
