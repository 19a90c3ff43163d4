#compdef cairnd
# Completion of cairnd for zsh. `cairnd dump completion zsh` prints it.
local before=${words[CURRENT-1]} command='' choices='' keys='' files='' one
for one in "${(@)words[2,CURRENT-1]}"; do
  case "$command $one" in
    @NAMES@) command+=" $one" ;;
    *) break ;;
  esac
done
case "$command:$before" in
@CASES@
esac
if [[ -n $keys && $PREFIX == --* ]]; then
  compadd -S '' -- ${(f)"$(${words[1]} config keys 2>/dev/null | sed 's/^\([^ ]*\) .*/--\1=/')"}
fi
if [[ -n $files && $PREFIX != -* ]]; then
  _files
else
  compadd -- ${=choices}
fi
