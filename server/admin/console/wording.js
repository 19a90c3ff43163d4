// Rewords a node's sentences for the console. The node writes them for the command line too, so they name flags where
// the console has a field, and give sizes in bytes.
import { sizeText } from "./text.js";

const FIELD_OF_FLAGS = [
  ["`cairnd keyspace create --move-keys`", "“Move existing keys”"],
  ["--keyspace and --as", "“What to restore” and “New name”"],
  ["with --max-bytes. With `--max-bytes default`, or null in the API,", "under “Size limit”. With 0,"],
  ["Give --replace", "Choose “Replace the existing keys”"],
  ["so --replace would", "so replacing would"],
  ["With --keyspace", "With “What to restore”"],
  ["Create it with --number", "Create it with that “Number for SELECT”"],
];

export const reworded = (text) =>
  FIELD_OF_FLAGS.reduce((result, [flags, field]) => result.replaceAll(flags, field), text)
    .replace(/with --keyspace (\S+) --replace/, "by restoring only $1, and replacing its keys")
    .replace(/\b(\d{4,})(?: bytes\b|(?= were sent))/g, (_, digits) => sizeText(Number(digits)));
