// The experiment in which a steady and a noisy time series are sealed into blocks of Gorilla's codec.
import { drawn, holding, make } from "/console/page.js";
import { plain } from "/console/text.js";
import { fieldOf, run } from "./cluster.js";
import { factList, panel, percent } from "./figures.js";
import { samplesOfBlock } from "./gorilla_block.js";

// A block is sealed when it has 240 samples and the next one lies in a later period of two hours.
const SAMPLES = 240;
const STEP_MS = 30_000;
const START_MS = Date.UTC(2026, 0, 1, 10);
const RAW_BYTES = 16; // A time and a float.
const ROWS_SHOWN = 7;

// Returns a number from 0 to 1 that looks random, and is the same for the same seed.
const noise = (seed) => Math.abs(Math.sin(seed * 12.9898) * 43758.5453) % 1;
const SERIES = [
  {
    key: "steady",
    note: "a thermostat, read every 30 s",
    sampleAt: (i) => ({ ms: START_MS + i * STEP_MS, value: 21 + 0.5 * (Math.floor((i + 25) / 30) % 3) }),
  },
  {
    key: "noisy",
    note: "a raw sensor, read unevenly",
    sampleAt: (i) => ({ ms: START_MS + i * STEP_MS + Math.floor(900 * noise(i)), value: 21 + noise(i + 1000) }),
  },
];

// The admin API gives a string that is not UTF-8 in percent-encoding.
const bytesOf = (reply) =>
  [...unescape(reply.text_escaped ?? encodeURIComponent(reply.text))].map((letter) => letter.charCodeAt(0));

async function sealBlock(node, keyspace, { key, note, sampleAt }) {
  const written = Array.from({ length: SAMPLES + 1 }, (_, i) => sampleAt(i));
  await run(node, keyspace, "TS.CREATE", key, "ENCODING", "GORILLA");
  await run(node, keyspace, "TS.MADD", ...written.flatMap(({ ms, value }) => [key, String(ms), String(value)]));
  const [block] = fieldOf(await run(node, keyspace, "TS.INFO", key, "BLOCKS"), "sealedBlocks").items,
    bytes = bytesOf(block),
    samples = samplesOfBlock(bytes);
  const exact = samples.filter(({ ms, value }, i) => ms === written[i].ms && value === written[i].value).length;
  return { key, note, samples, exact, size: bytes.length, bitsOfSample: (8 * bytes.length) / SAMPLES };
}

function curve(samples) {
  const svg = drawn("svg", { class: "curve", viewBox: `0 -0.1 ${SAMPLES} 1.2`, preserveAspectRatio: "none" });
  svg.append(drawn("path", { d: "M" + samples.map(({ value }, i) => `${i} ${(22 - value).toFixed(3)}`).join("L") }));
  return svg;
}

function sampleRow({ ms, value, change, timeBits, valueBits }, i, samples) {
  const ofTime =
    ["first time", "first step"][i] ?? (change ? `step ${change > 0 ? "+" : ""}${change} ms` : "same step");
  const ofValue = i === 0 ? "first value" : value === samples[i - 1].value ? "same value" : "XOR";
  return holding(
    "li",
    "",
    holding("span", "", new Date(ms).toISOString().slice(11, 23), make("b", "", String(+value.toFixed(4)))),
    holding(
      "span",
      "",
      holding("code", "", make("i", "time-bits", timeBits), " ", make("i", "value-bits", valueBits)),
      make("small", "", `${ofTime}, ${ofValue}: ${timeBits.length + valueBits.length} bits`),
    ),
  );
}

// The whole bar stands for the samples without compression.
function sizeBar(samples) {
  const part = (look, name) => {
    const bar = make("i", look);
    bar.style.width = percent(samples.reduce((sum, one) => sum + one[name].length, 0) / (8 * RAW_BYTES * SAMPLES));
    return bar;
  };
  return holding("div", "size-bar", part("time-bits", "timeBits"), part("value-bits", "valueBits"));
}

const blockPanel = ({ key, note, samples, size, bitsOfSample }) =>
  panel(
    "block-" + key,
    key,
    note,
    curve(samples),
    holding("ol", "samples", ...samples.slice(0, ROWS_SHOWN).map(sampleRow)),
    sizeBar(samples),
    factList({
      [`Block of ${SAMPLES} samples`]: `${plain.format(size)} of ${plain.format(RAW_BYTES * SAMPLES)} bytes`,
      "Each sample": `${bitsOfSample.toFixed(1)} of ${8 * RAW_BYTES} bits`,
    }),
  );

export const gorilla = {
  id: "gorilla",
  keyspaces: ["gorilla"],
  reading: "internals/formats/series.md",
  title: "Gorilla: samples become bits",
  expect:
    "A sample is a time and a float, 128 bits together. Gorilla stores how the step between times changes, and the XOR " +
    "of each value with the one before. If both stay the same, a sample takes two bits. Noise changes both, and " +
    "compresses badly. Either way nothing is lost.",
  async run(guide) {
    const { keyspace, placed } = await guide.keyspace("gorilla", { sharding: "whole" });
    guide.doing("Writing two series until a block of each is sealed");
    const blocks = [];
    for (const series of SERIES) blocks.push(await sealBlock(placed[0].leader.node, keyspace, series));
    guide.figure(
      "The first samples of two sealed blocks, and their stored bits",
      holding("div", "panels two", ...blocks.map(blockPanel)),
      holding(
        "p",
        "aside",
        "The bits of ",
        make("i", "time-bits", "times"),
        " and of ",
        make("i", "value-bits", "values"),
        " are those that TS.INFO BLOCKS gives. The bar compares the block with the plain samples.",
      ),
    );
    const [steady, noisy] = blocks;
    return {
      held: steady.size < noisy.size && blocks.every(({ exact }) => exact === SAMPLES),
      text:
        `The steady block has ${steady.size} bytes, or ${steady.bitsOfSample.toFixed(1)} bits a sample. ` +
        `The noisy one has ${noisy.size} bytes, or ${noisy.bitsOfSample.toFixed(1)} bits a sample. ` +
        `Decoded from these bits, ${steady.exact + noisy.exact} of ${2 * SAMPLES} samples are exactly as they were written.`,
    };
  },
};
