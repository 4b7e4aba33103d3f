      # Cargo.toml refers to a checkout of Seedfast. Remove this step if you change that to `git` and `rev`.
      - name: Fetch Seedfast
        env:
          SEEDFAST_GIT: ${{ secrets.SEEDFAST_GIT || vars.SEEDFAST_GIT }}
          CHECKOUT: "@CHECKOUT@"
        run: |
          test -d "$CHECKOUT/protocol" && exit
          mkdir -p "$CHECKOUT" || sudo install -d -o "$USER" "$CHECKOUT"
          git clone "${SEEDFAST_GIT:?set this variable of the repository to the URL of Seedfast}" "$CHECKOUT"
          git -C "$CHECKOUT" checkout @REVISION@
