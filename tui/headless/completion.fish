# Fish completion for dnet-tui:  dnet-tui completion fish | source
function __dnet_tui
    set -l program (string replace -r '^~/' $HOME/ -- (commandline -opc)[1])
    command -q $program; or set program dnet-tui
    set -l offers (commandline -cp | $program completion --line 2>/dev/null)
    if string match -q ':paths*' -- $offers
        # Fish completes file paths for any unknown command, so ask it to complete a made-up one.
        complete -C "__dnet_tui_paths "(commandline -ct)
    else
        string join \n -- $offers
    end
end
complete -c dnet-tui -f -a '(__dnet_tui)'
