# Publishes the release of a tag such as v2.0.0. It publishes the very files and images that it has tested, and nothing
# unless all jobs pass. The image is ghcr.io/OWNER/REPOSITORY.
name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  checks:
    uses: ./.github/workflows/ci.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    outputs:
      image: ${{ steps.names.outputs.image }}
      version: ${{ steps.names.outputs.version }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - name: Take the names from the repository, and check the tag
        id: names
        run: |
          version=$(node -p "require('./package.json').version")
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "The tag is $GITHUB_REF_NAME, but package.json has the version $version." >&2
            exit 1
          fi
          echo "version=$version" >>"$GITHUB_OUTPUT"
          echo "image=ghcr.io/${GITHUB_REPOSITORY,,}" >>"$GITHUB_OUTPUT"
      - run: npm run release -- --out release/files --image "$IMAGE"
        env:
          IMAGE: ${{ steps.names.outputs.image }}
      - uses: actions/upload-artifact@v7
        with:
          name: files
          path: release/files

  test:
    needs: build
    strategy:
      matrix:
        include:
          - { runner: ubuntu-24.04, arch: amd64 }
          - { runner: ubuntu-24.04-arm, arch: arm64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - uses: azure/setup-helm@v4
      - uses: actions/download-artifact@v7
        with:
          name: files
          path: release/files
      - run: npm test -- test/deployment/package/release.nightly.test.ts
        env:
          TEST_RELEASE: release/files
          TEST_IMAGE: ${{ needs.build.outputs.image }}
      - name: Build the image, and run a pair with a witness
        env:
          TAG: ${{ needs.build.outputs.image }}:${{ needs.build.outputs.version }}-${{ matrix.arch }}
        run: |
          docker compose --file config/docker/compose.yaml up --wait
          docker compose --file config/docker/compose.yaml down --volumes
          docker tag shiplog "$TAG"
          docker save --output "release/${{ matrix.arch }}.tar" "$TAG"
      - uses: actions/upload-artifact@v7
        with:
          name: image-${{ matrix.arch }}
          path: release/${{ matrix.arch }}.tar

  publish:
    needs: [checks, build, test]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
      TAG: ${{ needs.build.outputs.image }}:${{ needs.build.outputs.version }}
    steps:
      - uses: actions/download-artifact@v7
      - name: Push the image for both processors
        run: |
          echo "$GH_TOKEN" | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          for arch in amd64 arm64; do
            docker load --input "image-$arch/$arch.tar"
            docker push "$TAG-$arch"
          done
          docker buildx imagetools create --tag "$TAG" "$TAG-amd64" "$TAG-arm64"
      - name: Publish the files
        run: |
          changelog="$GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md"
          gh release create "$GITHUB_REF_NAME" files/* --verify-tag \
            --notes "Read [the changelog]($changelog) before you upgrade. The image is \`$TAG\`."
